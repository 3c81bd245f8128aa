import { HoldfastError } from '../../common/base/errors.js'
import type { Logger } from '../../common/base/ports.js'

/**
 * Stops the node when a peer rejects it. A peer does so if it has seen a newer state of this node than the data
 * directory holds, for example after the disk was restored from a copy. The node may then have forgotten Raft votes or
 * acknowledged writes, so it is not safe to continue.
 */
export class RejectionHandler {
  readonly #closed = Promise.withResolvers<HoldfastError>()
  /** Resolves with the reason once a rejection has stopped the node. A normal shutdown leaves it pending. */
  readonly closed: Promise<HoldfastError> = this.#closed.promise
  readonly #dataDir: string
  readonly #logger: Logger
  readonly #stop: () => Promise<void>
  #isStopping = false

  constructor({ dataDir, logger }: { dataDir: string; logger: Logger }, stop: () => Promise<void>) {
    this.#dataDir = dataDir
    this.#logger = logger
    this.#stop = stop
  }

  /**
   * Logs how to recover and stops the node. `rejection` is the peer's error, whose message includes the peer's address.
   */
  onRejected(rejection: HoldfastError): void {
    if (this.#isStopping) return
    this.#isStopping = true
    const error = new HoldfastError(
      'FAILED_PRECONDITION',
      `${rejection.message}. This node is stopping. If it runs nowhere else, \`holdfast node rejoin --data-dir ${this.#dataDir}\` lets it rejoin: ` +
        'its old data is moved aside, and it gets new replicas from the other nodes. If this is a copy of a node, do not use it',
      { cause: rejection },
    )
    this.#logger.log('error', `rejected by the cluster: ${error.message}`)
    void this.#stop().then(() => this.#closed.resolve(error))
  }
}
