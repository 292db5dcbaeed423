// Order a ride, watch it, cancel it, and read an error, over any transport of Connect.
import { Code, ConnectError, createClient } from "@connectrpc/connect";
import { JobState } from "./gen/gig/v1/job_pb.js";
import { JobService } from "./gen/gig/v1/job_service_pb.js";
import { JobKind } from "./gen/gig/v1/types_pb.js";
import { BadRequestSchema } from "./gen/google/rpc/error_details_pb.js";

export const signedIn = (token) => (next) => (request) => {
  request.header.set("authorization", `Bearer ${token}`);
  return next(request);
};

export async function orderAndCancel(transport) {
  const jobs = createClient(JobService, transport);
  const clientId = "ann";
  const id = () => crypto.randomUUID();
  const spec = {
    kind: JobKind.RIDE,
    pickup: { position: { latitude: 40.7527, longitude: -73.9772 } },
    dropoff: { position: { latitude: 40.758, longitude: -73.9855 } },
  };
  const { quote } = await jobs.quoteJob({ requestId: id(), clientId, spec });
  const what = { case: "quoteId", value: quote.quoteId };
  const {
    job: { jobId },
  } = await jobs.placeJob({ requestId: id(), clientId, what });
  const states = [];
  for await (const { job } of jobs.watchJob({ jobId })) {
    if (job.state === JobState.QUEUED) await jobs.cancelJob({ requestId: id(), clientId, jobId });
    states.push(JobState[job.state]);
  }
  const error = ConnectError.from(await jobs.cancelJob({ clientId, jobId }).catch((reason) => reason));
  const wrongFields = error.findDetails(BadRequestSchema).flatMap((detail) => detail.fieldViolations);
  return { states, error: Code[error.code], wrongFields: wrongFields.map((one) => one.field) };
}
