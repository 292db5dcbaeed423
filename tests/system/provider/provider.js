// A certified OpenID provider. Arguments: its port, the URL of the pages, and the id of its new signing key.
import { generateKeyPairSync } from "node:crypto";
import Provider from "oidc-provider";

const [port, pages, kid] = process.argv.slice(2);
// The first person's tokens have more than 12 KB.
const ROLES = { "auth0|5f7c": ["large".repeat(1800), "operator", "courier"], bo: ["courier"], guest: [] };
const key = generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" });
const provider = new Provider(`http://localhost:${port}`, {
  clients: [
    {
      client_id: "gig",
      client_secret: "a secret+",
      grant_types: ["authorization_code", "refresh_token"],
      redirect_uris: [`${pages}/session/callback`],
      post_logout_redirect_uris: [`${pages}/`],
    },
  ],
  jwks: { keys: [{ ...key, kid }] },
  pkce: { required: () => true },
  claims: { openid: ["sub", "realm_access"] },
  conformIdTokenClaims: false,
  issueRefreshToken: () => true,
  rotateRefreshToken: true,
  findAccount: (_context, sub) => ({ accountId: sub, claims: () => ({ sub, realm_access: { roles: ROLES[sub] } }) }),
});
provider.listen(port, "127.0.0.1", () => console.log("ready"));
