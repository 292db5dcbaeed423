// A courier's app: go online, accept offers, drive, and get paid. README.md says how to run it.
import { credentials, loadPackageDefinition, Metadata } from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";

const options = { includeDirs: ["contract"], enums: String, longs: Number };
const { gig } = loadPackageDefinition(loadSync("gig/v1/courier_service.proto", options));
const { SERVER = "localhost:50051", MARKET = "", TOKEN } = process.env;
const server = new gig.v1.CourierService(SERVER, credentials.createInsecure());
const position = { latitude: 40.7527, longitude: -73.9772 };

// One stream lasts for the whole shift. The server acknowledges the numbers of the messages.
const stream = server.connect(Metadata.fromHttp2Headers({ authorization: `Bearer ${TOKEN}`, "gig-market": MARKET }));
let number = 0;
const send = (message) => stream.write({ number: ++number, ...message });
const sendPosition = () => send({ locations: { latitudes: [position.latitude], longitudes: [position.longitude] } });

stream.write({ hello: { courierId: "bo" } });
send({ goOnline: { profile: { vehicleType: "VEHICLE_TYPE_CAR" }, position } });
const timer = setInterval(sendPosition, 10_000);

stream.on("data", ({ welcome, offer, job, refusal }) => {
  if (welcome) console.log("Online, waiting for offers");
  if (refusal) console.log(`Refused: ${refusal.status.message}`);
  if (offer) {
    const metres = offer.pickupDistanceMetres ?? 0;
    console.log(`Offer: $${(offer.pay.minorUnits / 100).toFixed(2)}, ${metres} m to the pickup`);
    send({ answer: { offerId: offer.offerId, answer: "ANSWER_ACCEPT" } });
  }
  if (job?.state === "JOB_STATE_ASSIGNED") drive(job);
  if (job?.state === "JOB_STATE_COMPLETED") {
    console.log(`Completed, paid $${(job.money.payMinorUnits / 100).toFixed(2)}`);
  }
});

function drive({ jobId, stops }) {
  send({ progress: { jobId, step: "PROGRESS_STEP_ARRIVED" } });
  send({ progress: { jobId, step: "PROGRESS_STEP_PICKED_UP" } });
  for (const { stopId, place } of stops.slice(1).filter(({ state }) => state === "STOP_STATE_OPEN")) {
    Object.assign(position, place.position);
    sendPosition();
    send({ progress: { jobId, stop: stopId, step: "PROGRESS_STEP_COMPLETED" } });
  }
}

function finish() {
  clearInterval(timer);
  stream.end();
}

process.once("SIGINT", () => {
  send({ goOffline: {} });
  finish();
});
stream.on("end", finish);
stream.on("error", (error) => {
  console.error(`The call failed: ${error.details}`);
  process.exitCode = 1;
  finish();
});
