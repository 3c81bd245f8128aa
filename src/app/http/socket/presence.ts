/**
 * Makes a socket's caller present in the entities that it watches. For each of them, the server holds a lease, which it
 * renews at the entity's host while the client responds. The lease also carries the caller's input, which steers the
 * entity's real-time state.
 *
 * The session calls `expect` when a watch arrives, and `hold` once that watch has passed all checks.
 */
import { onAbort } from '../../../common/base/abort.js'
import type { HoldfastError } from '../../../common/base/errors.js'
import type { App } from '../../model/app-types.js'
import type { EntityAddress } from '../../runtime/base/messages.js'
import type { Lease } from '../../runtime/caller/leases.js'
import { leasesOf } from '../../runtime/host/app.js'
import type { Access } from '../access.js'

/** A client counts as responsive while it is known to have been there this recently. */
const RESPONSIVE_MS = 5_000

/** What presence needs from a request that watches an entity. */
interface Watch {
  readonly message: { readonly type: string; readonly id?: string | undefined }
  readonly access: Pick<Access, 'caller' | 'hasPermission' | 'auditPresence'>
  /** Aborted with an `EndReason`. */
  readonly signal: AbortSignal
  fail(error: unknown): void
}

interface SocketPresenceDeps {
  readonly app: App
  /** Returns how long ago the client was last known to be there. */
  silenceMs(): number
}

/** Holds the leases of one socket: one for each entity with presence that it watches. */
export class SocketPresence {
  readonly #deps: SocketPresenceDeps
  readonly #held = new Map<string, { readonly lease: Lease; readonly watches: Set<Watch> }>()
  readonly #inputs = new Map<string, Uint8Array>()
  /** The watches that are still being authorized or admitted. Each promise resolves when that has ended. */
  readonly #starting = new Map<Watch, { readonly started: Promise<void>; resolve(): void }>()

  constructor(deps: SocketPresenceDeps) {
    this.#deps = deps
  }

  /** Notes a watch as soon as it arrives, so that later commands wait for it. */
  expect(watch: Watch): void {
    let resolve = () => {}
    const started = new Promise<void>((done) => {
      resolve = done
    })
    this.#starting.set(watch, { started, resolve })
    onAbort(watch.signal, () => this.#onStarted(watch))
  }

  /** Whether `hold` would make the caller of this watch present. */
  wouldHold(watch: Watch): boolean {
    // Presence runs handlers, so a user of the cluster who may only view must not cause it.
    return this.#starting.has(watch) && watch.access.caller !== null && watch.access.hasPermission('call')
  }

  /** Makes the caller of an admitted watch present until the watch ends. It ignores a watch that was not expected. */
  hold(watch: Watch): void {
    const makesPresent = this.wouldHold(watch)
    this.#onStarted(watch)
    if (!makesPresent) return
    const address = { type: watch.message.type, id: watch.message.id! }
    watch.access.auditPresence(address.id)
    const name = nameOf(address)
    const held = this.#held.get(name) ?? this.#acquire(address, watch.access.caller!)
    held.watches.add(watch)
    onAbort(watch.signal, () => {
      held.watches.delete(watch)
      if (held.watches.size > 0) return
      this.#held.delete(name)
      // A client that has ended its watch leaves at once. One that was cut off will probably reconnect, so its lease is
      // left to expire.
      if (watch.signal.reason === 'ended') held.lease.release()
      else held.lease.abandon()
    })
  }

  /** Sets or removes the caller's encoded input. It reaches the entity while this socket watches it. */
  setInput(address: EntityAddress, value: Uint8Array | null): void {
    const name = nameOf(address)
    if (value === null) this.#inputs.delete(name)
    else this.#inputs.set(name, value)
    this.#held.get(name)?.lease.setInput(value)
  }

  /** Resolves once the entity's owner knows of this socket's earlier watches and inputs. */
  async whenDelivered(address: EntityAddress): Promise<void> {
    const name = nameOf(address)
    const starting = [...this.#starting].filter(([{ message }]) => nameOf(message) === name)
    for (const [, { started }] of starting) await started
    if (this.#held.has(name)) await leasesOf(this.#deps.app).whenDelivered(address)
  }

  /** Lets the commands that wait for this watch go ahead. */
  #onStarted(watch: Watch): void {
    this.#starting.get(watch)?.resolve()
    this.#starting.delete(watch)
  }

  #acquire(address: EntityAddress, caller: string) {
    const watches = new Set<Watch>()
    const lease = leasesOf(this.#deps.app).acquire(address, {
      caller,
      isResponsive: () => this.#deps.silenceMs() <= RESPONSIVE_MS,
      onRefused(error: HoldfastError) {
        for (const watch of watches) watch.fail(error)
      },
    })
    const input = this.#inputs.get(nameOf(address))
    if (input !== undefined) lease.setInput(input)
    const held = { lease, watches }
    this.#held.set(nameOf(address), held)
    return held
  }
}

function nameOf({ type, id }: Watch['message']): string {
  return `${type}/${id}`
}
