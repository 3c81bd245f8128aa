import type grpc from '@grpc/grpc-js'
import loader from '@grpc/proto-loader'
import { Packr } from 'msgpackr'
import { type Envelope, HOST_PROTOCOL_VERSION } from '../../../src/app/runtime/base/messages.js'
import { protoFolder } from '../../../src/common/grpc/declared-permissions.js'
import type { Dialer } from '../../../src/common/grpc/dialer.js'

const FILES = ['holdfast/peer/v1/peer.proto', 'holdfast/app/v1/host.proto']

/** All calls in proto/ by path, as a client in another language sees them. */
export const methods = new Map(
  Object.values(loader.loadSync(FILES, { includeDirs: [protoFolder], longs: Number }))
    .filter((each): each is loader.ServiceDefinition => !('format' in each))
    .flatMap((service) => Object.values(service).map((method) => [method.path, method] as const)),
)

export const STREAM = '/holdfast.v1.Stream/Connect'
export const DISCONNECTED = 'DISCONNECTED'

export interface RawCall<Message> {
  readonly path: string
  readonly message: object
  /** The code of a message that comes back, or undefined to wait for the next. Default: any is OK. */
  codeOf?(message: Message): string | undefined
}

/** Sends one message, and resolves with OK or an error code. */
export function send<Message>(
  dialer: Dialer,
  address: string,
  { path, message, codeOf = () => 'OK' }: RawCall<Message>,
): Promise<string> {
  const { requestSerialize, responseDeserialize, requestStream } = methods.get(path)!
  const client = dialer.client(address)
  const call = client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize)
  call.write(message)
  if (!requestStream) call.end()
  return new Promise<string>((resolve) => {
    call.on('data', (answer: Message) => {
      const code = codeOf(answer)
      if (code !== undefined) resolve(code)
    })
    call.on('error', ({ metadata }: grpc.ServiceError) =>
      resolve(String(metadata.get('holdfast-code')[0] ?? DISCONNECTED)),
    )
    call.on('end', () => setImmediate(resolve, DISCONNECTED))
  }).finally(() => {
    call.cancel()
    client.close()
  })
}

const packr = new Packr({ useRecords: true })

/** A frame for the host of this name, which begins with hello. */
export function frameFor(host: string | null, envelope: unknown, packer = packr): Buffer {
  return packer.pack([['hello', HOST_PROTOCOL_VERSION, host, null], envelope])
}

/** Resolves with the code of the first reply, or with OK for an envelope named `awaited`. */
export function sendToHost(dialer: Dialer, address: string, envelopes: Buffer, awaited = 'reply'): Promise<string> {
  const codeOf = (frame: { envelopes: Buffer }) => {
    const found = (packr.unpack(frame.envelopes) as Envelope[]).find(([name]) => name === awaited)
    return found && (found[0] === 'reply' && found[2].type === 'failure' ? found[2].code : 'OK')
  }
  return send(dialer, address, { path: '/holdfast.app.v1.Host/Connect', message: { envelopes }, codeOf })
}
