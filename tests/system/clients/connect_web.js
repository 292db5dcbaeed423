import { createConnectTransport } from "@connectrpc/connect-web";
import { orderAndCancel, signedIn } from "./rider.js";

window.orderAndCancel = (baseUrl, token, useBinaryFormat) =>
  orderAndCancel(createConnectTransport({ baseUrl, useBinaryFormat, interceptors: [signedIn(token)] }));
