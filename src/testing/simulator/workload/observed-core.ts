import { ClientCore, type ClientCoreOptions, type CoreWriteResult } from '../../../client/core.js'
import type { Write } from '../../../common/protocol/writes.js'

export type OnAcknowledged = (writes: readonly Write[], result: CoreWriteResult) => void

/** A client that reports each acknowledged write; not those that failed or have an unknown outcome. */
export class ObservedCore extends ClientCore {
  readonly #onAcknowledged: OnAcknowledged

  constructor(options: ClientCoreOptions, onAcknowledged: OnAcknowledged) {
    super(options)
    this.#onAcknowledged = onAcknowledged
  }

  override async write(...args: Parameters<ClientCore['write']>): Promise<CoreWriteResult> {
    const result = await super.write(...args)
    this.#onAcknowledged(args[0].writes, result)
    return result
  }
}
