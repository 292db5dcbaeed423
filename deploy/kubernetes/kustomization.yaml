# The processes of a cluster. docs/cluster.md says what they need: NATS, PostgreSQL, secrets and keys.
#
#     kubectl apply --kustomize deploy/kubernetes
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: gig-dispatch
resources:
  - namespace.yaml
  - edge.yaml
  - feed.yaml
  - network.yaml
  - groups/europe
images:
  - name: gig-dispatch
    # Your registry, with the image that deploy/Containerfile builds.
    newName: registry.example.org/gig-dispatch
    newTag: "0.10.0"
