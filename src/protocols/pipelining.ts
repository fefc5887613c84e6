import type { RequestListener } from "node:http";
import type { Socket } from "node:net";

/** Node serves all the requests that it finds in a socket in one turn of the event loop. Clients that pipeline send about ten. */
export const PIPELINED_MAX = 32;

/** `serve`, for connections with at most `PIPELINED_MAX` unanswered requests. One more closes its connection. */
export function limitPipelining(serve: RequestListener): RequestListener {
  const unanswered = new WeakMap<Socket, number>();
  return (request, response) => {
    const { socket } = request;
    const count = (unanswered.get(socket) ?? 0) + 1;
    if (count > PIPELINED_MAX || socket.destroyed) return cutOff(socket);
    unanswered.set(socket, count);
    response.once("finish", () => unanswered.set(socket, (unanswered.get(socket) ?? 1) - 1));
    serve(request, response);
  };
}

/** What `onIncoming` answers for an upgrade: the parser stops there. */
const STOP = 2;

/** Node would go on through the 2,000 requests that one read may hold. It has no public way to stop that. */
function cutOff(socket: Socket & { parser?: { onIncoming: unknown } | null }): void {
  if (socket.parser) socket.parser.onIncoming = () => STOP;
  socket.destroy();
}
