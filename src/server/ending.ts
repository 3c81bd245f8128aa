import { HoldfastError } from '../common/base/errors.js'
import type { Logger } from '../common/base/ports.js'

/** Stops the node when it finds that it must not continue. */
export class Ending {
  readonly ended: Promise<HoldfastError>
  readonly #dataDirectory: string
  readonly #logger: Logger
  readonly #stop: () => Promise<void>
  #resolve: (error: HoldfastError) => void = () => {}
  #isEnding = false

  constructor({ dataDirectory, logger }: { dataDirectory: string; logger: Logger }, stop: () => Promise<void>) {
    this.#dataDirectory = dataDirectory
    this.#logger = logger
    this.#stop = stop
    this.ended = new Promise((resolve) => {
      this.#resolve = resolve
    })
  }

  /** `refusal`: the error from another node, with its address. */
  rejected(refusal: HoldfastError): void {
    if (this.#isEnding) return
    this.#isEnding = true
    const error = new HoldfastError(
      'PERMISSION_DENIED',
      `${refusal.message}. This node stops. If it runs nowhere else, \`holdfast node rejoin --data-dir ${this.#dataDirectory}\` lets it rejoin: ` +
        'its old data is moved aside, and it gets new replicas from the other nodes. If this is a copy of a node, do not use it',
      { cause: refusal },
    )
    this.#logger.log('error', `refused by the cluster: ${error.message}`)
    void this.#stop().then(() => this.#resolve(error))
  }
}
