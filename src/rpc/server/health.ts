import {
  type sendUnaryData,
  type ServerWritableStream,
  status,
  type UntypedServiceImplementation,
} from "@grpc/grpc-js";
import { health } from "../../wire/standard-services.js";
import { shorten } from "../../wire/text.js";

const { ServingStatus } = health.HealthCheckResponse;
const NAME_SHOWN = 200;

type Watch = ServerWritableStream<health.HealthCheckRequest, health.IHealthCheckResponse>;

/** grpc.health.v1.Health. The empty name stands for the whole node. */
export class HealthService {
  private readonly responses = new Map([["", { status: ServingStatus.NOT_SERVING }]]);
  private readonly watches = new Set<Watch>();

  readonly handlers: UntypedServiceImplementation = {
    Check: ({ request }: Pick<Watch, "request">, respond: sendUnaryData<health.IHealthCheckResponse>) => {
      const response = this.responses.get(request.service);
      if (response !== undefined) return respond(null, response);
      respond({
        code: status.NOT_FOUND,
        details: `there is no service ${shorten(request.service, NAME_SHOWN)}`,
      });
    },
    List: (_: unknown, respond: sendUnaryData<health.IHealthListResponse>) =>
      respond(null, { statuses: Object.fromEntries(this.responses) }),
    Watch: (watch: Watch) => {
      this.watches.add(watch);
      watch.on("cancelled", () => this.watches.delete(watch));
      watch.write(this.responses.get(watch.request.service) ?? { status: ServingStatus.SERVICE_UNKNOWN });
    },
  };

  set(service: string, isServing: boolean): void {
    const response = { status: isServing ? ServingStatus.SERVING : ServingStatus.NOT_SERVING };
    if (this.responses.get(service)?.status === response.status) return;
    this.responses.set(service, response);
    for (const watch of this.watches) if (watch.request.service === service) watch.write(response);
  }
}
