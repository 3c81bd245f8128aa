import { ClientError, clientError, notify } from './errors.js'
import type { ClientPorts } from './ports.js'
import { INPUT_LENGTH_MAX, type RequestFields, type WireError } from './protocol.js'
import type { RequestSpec, Requests } from './requests.js'
import type { RemoteWatchOptions } from './types.js'
import { toJson } from './values.js'

/** Changes that follow each other more closely are combined. No tick is shorter than this. */
const GAP_MS = 10

type Address = Pick<RequestFields, 'type' | 'id'>

interface Input {
  address: Address
  body: unknown
  /** The body as JSON. */
  text: string
  onError: (error: ClientError) => void
  /** The `text` that was last given to a request. */
  sent?: string | undefined
  /** Set for `GAP_MS` after each change that was sent. */
  isWaiting?: boolean
  /** The request that holds the input on the server. */
  open?: { readonly spec: RequestSpec; stop(): void } | undefined
}

/** The inputs of a client. Each has an open request while the client watches its entity, and ends with the last watch. */
export class Inputs {
  readonly #requests: Requests
  readonly #clock: ClientPorts['clock']
  readonly #inputs = new Map<string, Input>()
  /** The number of watches of each entity. */
  readonly #watches = new Map<string, number>()

  constructor(requests: Requests, { clock }: ClientPorts) {
    this.#requests = requests
    this.#clock = clock
  }

  /** Implements `live.setInput`. */
  set(address: Address, value: unknown, { onError = console.error }: RemoteWatchOptions = {}): void {
    const body = toJson(value)
    const text = JSON.stringify(body)
    if (text.length > INPUT_LENGTH_MAX) throw clientError('TOO_LARGE', 'the input exceeds 1 KiB; use a command')
    const input = Object.assign(this.#inputs.get(entityNameOf(address)) ?? {}, { address, body, text, onError })
    this.#inputs.set(entityNameOf(address), input)
    this.#sendOrRestart(input)
  }

  /** Tries again the inputs that were denied, because another login may be allowed to set them. */
  restartFailed(): void {
    for (const input of this.#inputs.values()) this.#sendOrRestart(input)
  }

  /** Counts a watch that starts (1) or stops (-1). */
  countWatch(address: Address, change: 1 | -1): void {
    const name = entityNameOf(address)
    const count = (this.#watches.get(name) ?? 0) + change
    this.#watches.set(name, count)
    if (count > 0) return this.#send(address)
    this.#inputs.get(name)?.open?.stop()
    this.#inputs.delete(name)
    this.#watches.delete(name)
  }

  #sendOrRestart(input: Input): void {
    if (input.open === undefined) input.sent = undefined
    this.#send(input.address)
  }

  #send({ type, id }: Address): void {
    const name = entityNameOf({ type, id })
    const input = this.#inputs.get(name)
    if (input === undefined || input.isWaiting || !this.#watches.has(name)) return
    if (input.text === input.sent) return
    input.sent = input.text
    input.isWaiting = true
    this.#clock.setTimer(GAP_MS, () => {
      input.isWaiting = false
      this.#send({ type, id })
    })
    if (input.open === undefined) this.#open({ type, id }, input)
    else this.#requests.sendBody(input.open.spec)
  }

  #open(address: Address, input: Input): void {
    const onError = (error: unknown) => {
      input.open = undefined
      if ((error as ClientError).code !== 'CANCELLED') notify(input.onError, error as ClientError)
    }
    let isReported = false
    const spec: RequestSpec = {
      fields: () => ({ op: 'input', ...address, body: input.body }),
      onUpdate: ({ body }) => body && notify(input.onError, new ClientError(body as WireError)),
      onInterrupted(error) {
        // A deploy may yet expose the input, but it is more likely a mistake.
        if (error?.code !== 'NOT_FOUND' || isReported) return
        isReported = true
        notify(input.onError, error)
      },
      onReply() {},
      onError,
    }
    try {
      input.open = { spec, stop: this.#requests.add(spec) }
    } catch (error) {
      onError(error)
    }
  }
}

function entityNameOf({ type, id }: Address): string {
  return `${type}/${id}`
}
