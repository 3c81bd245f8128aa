import { fileURLToPath } from 'node:url'
import { credentials, type GrpcObject, loadPackageDefinition, type ServiceClientConstructor } from '@grpc/grpc-js'
import { loadSync } from '@grpc/proto-loader'
import { unpack } from 'msgpackr'

const PROTO = fileURLToPath(new URL('../../../proto/holdfast/v1/holdfast.proto', import.meta.url))
const CODEC_MSGPACK = 3
const TIMEOUT_MS = 20_000

interface Entry {
  readonly key: Buffer
  readonly value: Buffer
  readonly codec: number
}

interface ScanResponse {
  readonly entries: readonly Entry[]
  readonly next?: Buffer
}

type ScanMethod = (
  request: object,
  options: { deadline: number },
  done: (error: Error | null, result: ScanResponse) => void,
) => void

/**
 * A plain gRPC client, like one generated for another language, that sends all requests to one node. The node forwards
 * requests for ranges that it does not lead.
 */
export class GatewayClient {
  readonly #client: InstanceType<ServiceClientConstructor>

  constructor(address: string) {
    const definition = loadPackageDefinition(loadSync(PROTO, { longs: Number, enums: Number, keepCase: true }))
    const service = ((definition.holdfast as GrpcObject).v1 as GrpcObject).KeyValue as ServiceClientConstructor
    // A separate connection, so that a restarted node is dialled again.
    this.#client = new service(address, credentials.createInsecure(), { 'grpc.use_local_subchannel_pool': 1 })
  }

  /** Scans all string keys, and decodes msgpack values. */
  async *scan(): AsyncGenerator<{ key: string; value: unknown }> {
    let start: Buffer | undefined
    do {
      const page = await this.#page(start)
      for (const { key, value, codec } of page.entries) {
        yield { key: key.toString('utf8'), value: codec === CODEC_MSGPACK ? unpack(value) : value }
      }
      start = page.next
    } while (start !== undefined)
  }

  close(): void {
    this.#client.close()
  }

  #page(start: Buffer | undefined): Promise<ScanResponse> {
    const request = { key_type: 0, ...(start === undefined ? {} : { start }) }
    return new Promise((resolve, reject) => {
      const scan = this.#client.Scan as ScanMethod
      scan.call(this.#client, request, { deadline: Date.now() + TIMEOUT_MS }, (error, result) => {
        if (error === null) resolve(result)
        else reject(error)
      })
    })
  }
}
