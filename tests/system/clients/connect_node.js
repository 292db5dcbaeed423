import { createConnectTransport, createGrpcTransport } from "@connectrpc/connect-node";
import { orderAndCancel, signedIn } from "./rider.js";

const { TOKEN, GRPC, HTTP } = process.env;
const interceptors = [signedIn(TOKEN)];
const transports = {
  grpc: createGrpcTransport({ baseUrl: GRPC, interceptors }),
  json: createConnectTransport({ baseUrl: HTTP, interceptors, httpVersion: "1.1" }),
  binary: createConnectTransport({ baseUrl: HTTP, interceptors, httpVersion: "1.1", useBinaryFormat: true }),
};
const results = {};
for (const [name, transport] of Object.entries(transports)) results[name] = await orderAndCancel(transport);
console.log(JSON.stringify(results));
process.exit();
