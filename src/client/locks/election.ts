import { invalidArgument } from '../../common/base/arguments.js'
import type { Key } from '../../common/base/ids.js'
import type { ClientCore } from '../core.js'
import { checkOptions } from '../options.js'
import { expectOutsideTransaction } from '../transactions/callback-scope.js'
import type { CallOptions } from '../types.js'
import { waitForLock } from './acquire.js'
import { decodeLock } from './claim.js'
import type { Election, Lock, LockOptions } from './types.js'
import { watchLock } from './watch-lock.js'

/** Implements `Holdfast.election`. */
export class ElectionClient<T> implements Election<T> {
  readonly #core: ClientCore
  readonly #key: Key

  constructor(core: ClientCore, key: Key) {
    this.#core = core
    this.#key = key
  }

  async campaign(value: T, options: LockOptions = {}): Promise<Lock> {
    if (value === undefined) throw invalidArgument('the value', value, 'something that identifies the candidate')
    return this.#core.operations.locks.run(() => waitForLock(this.#core, this.#key, options, value))
  }

  async leader(options: CallOptions = {}): Promise<T | undefined> {
    expectOutsideTransaction('election.leader', "pass the leader's guard to tx.check instead")
    checkOptions('call', options)
    this.#core.expectRoom()
    const [row] = await this.#core.get([this.#key], options)
    return row ? (decodeLock(row).value as T) : undefined
  }

  async *observe(options: CallOptions = {}): AsyncIterable<T | undefined> {
    checkOptions('call', options)
    this.#core.operations.watches.expectRoom()
    let previous: string | null | undefined
    for await (const record of watchLock(this.#core, this.#key, options)) {
      const holder = record?.holder ?? null
      // A renewal rewrites the key with the same holder.
      if (holder !== previous) yield record?.value as T | undefined
      previous = holder
    }
  }
}
