import { randomUUID } from "node:crypto";
import { promisify } from "node:util";
import { credentials, loadPackageDefinition, Metadata, status } from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";

const options = { includeDirs: ["contract"], enums: String, longs: Number };
const { gig } = loadPackageDefinition(loadSync("gig/v1/job_service.proto", options));
const jobs = new gig.v1.JobService(process.env.GRPC, credentials.createInsecure());
const ann = Metadata.fromHttp2Headers({ authorization: `Bearer ${process.env.TOKEN}` });
const call = (method, request) => promisify(jobs[method]).call(jobs, { clientId: "ann", ...request }, ann);

const spec = {
  kind: "JOB_KIND_RIDE",
  pickup: { position: { latitude: 40.7527, longitude: -73.9772 } },
  dropoff: { position: { latitude: 40.758, longitude: -73.9855 } },
};
const { quote } = await call("quoteJob", { requestId: randomUUID(), spec });
const {
  job: { jobId },
} = await call("placeJob", { requestId: randomUUID(), quoteId: quote.quoteId });
const states = [];
for await (const { job } of jobs.watchJob({ jobId }, ann)) {
  if (job.state === "JOB_STATE_QUEUED") await call("cancelJob", { requestId: randomUUID(), jobId });
  states.push(job.state);
}
const error = await call("cancelJob", { jobId }).catch((reason) => reason);
console.log(JSON.stringify({ states, error: status[error.code] }));
