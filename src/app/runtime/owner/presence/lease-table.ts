/**
 * Holds the leases of the sockets that watch one entity. A lease also carries the socket's current input for the
 * entity's game loop.
 */
import { bytesEqual } from '../../../../common/base/bytes.js'
import { LEASE_MS, type LeaseInput, type LeasesRequest, type RenewedLease } from '../../base/messages.js'
import { sweepsIn } from './sweeper.js'

/**
 * An input expires this long after its last renewal. That survives one lost renewal, but is shorter than the lease. So
 * a player whose server has died stops moving well before leaving the game.
 */
const INPUT_MS = 5_000
/** Bounds the memory of one entity. The limit on its watched views keeps the number of callers far below this. */
const LEASES_MAX = 20_000

interface Lease {
  readonly caller: string
  renewedAtSweep: number
  input: LeaseInput | null
}

/** The leases that one server holds for its sockets. */
interface ServerLeases {
  /** The sequence number of the last request that was applied. */
  sequence: number
  heardAtSweep: number
  readonly byId: Map<number, Lease>
}

/**
 * The leases on one entity, in the memory of its owner. There is one for each socket that watches the entity.
 *
 * The table counts sweeps instead of reading a clock. If the host's process is paused, it reads no renewals, and by the
 * clock all leases would expire. But it runs no sweeps either, so they survive.
 */
export class LeaseTable {
  /** The number of sweeps so far. */
  sweeps = 0
  readonly #servers = new Map<string, ServerLeases>()
  readonly #byCaller = new Map<string, Set<Lease>>()
  readonly #onRenewed: (caller: string) => void
  #size = 0
  /** Caches `inputs`. */
  #inputs: Map<string, Uint8Array> | null = null

  constructor(onRenewed: (caller: string) => void) {
    this.#onRenewed = onRenewed
  }

  get isEmpty(): boolean {
    return this.#servers.size === 0
  }

  /** The callers that have a lease. */
  get callers(): Iterable<string> {
    return this.#byCaller.keys()
  }

  /** The encoded input of each caller. Among a caller's sockets, the last change wins. */
  get inputs(): ReadonlyMap<string, Uint8Array> {
    if (this.#inputs !== null) return this.#inputs
    this.#inputs = new Map()
    for (const [caller, leases] of this.#byCaller) {
      const input = latestInputOf(leases)
      if (input !== null) this.#inputs.set(caller, input.value)
    }
    return this.#inputs
  }

  has(caller: string): boolean {
    return this.#byCaller.has(caller)
  }

  knowsServer(name: string): boolean {
    return this.#servers.has(name)
  }

  /** Applies a request, unless a later one has overtaken it. Returns false if the table has no room for all of it. */
  apply({ server: name, sequence, renewed, lapsed, released }: LeasesRequest): boolean {
    const server = this.#servers.get(name) ?? { sequence: -1, heardAtSweep: 0, byId: new Map() }
    if (sequence <= server.sequence) return true
    const isNewServer = !this.#servers.has(name)
    if (isNewServer && this.#servers.size >= LEASES_MAX) return false
    this.#servers.set(name, server)
    server.sequence = sequence
    server.heardAtSweep = this.sweeps
    // A released lease has ended. A lapsed one stays for now, but loses its input.
    for (const id of released) this.#remove(server, id)
    for (const id of lapsed) this.#setInput(server.byId.get(id), null)
    let hasRoom = true
    for (const lease of renewed) {
      const isRenewed = this.#maybeRenew(server, lease)
      hasRoom &&= isRenewed
    }
    return hasRoom
  }

  /** Ends the leases and inputs that have not been renewed in time. */
  sweep(): void {
    this.sweeps++
    for (const [name, server] of this.#servers) {
      for (const [id, lease] of server.byId) {
        const age = this.sweeps - lease.renewedAtSweep
        if (age > sweepsIn(LEASE_MS)) this.#remove(server, id)
        else if (age > sweepsIn(INPUT_MS)) this.#setInput(lease, null)
      }
      if (this.sweeps - server.heardAtSweep > sweepsIn(LEASE_MS)) this.#servers.delete(name)
    }
  }

  #maybeRenew(server: ServerLeases, { id, caller, input }: RenewedLease): boolean {
    let lease = server.byId.get(id)
    if (lease === undefined) {
      if (this.#size >= LEASES_MAX) return false
      lease = { caller, renewedAtSweep: 0, input: null }
      server.byId.set(id, lease)
      this.#byCaller.getOrInsertComputed(caller, () => new Set()).add(lease)
      this.#size++
    }
    lease.renewedAtSweep = this.sweeps
    this.#setInput(lease, input)
    this.#onRenewed(lease.caller)
    return true
  }

  #remove(server: ServerLeases, id: number): void {
    const lease = server.byId.get(id)
    if (lease === undefined) return
    this.#setInput(lease, null)
    server.byId.delete(id)
    this.#size--
    const leases = this.#byCaller.get(lease.caller)!
    leases.delete(lease)
    if (leases.size === 0) this.#byCaller.delete(lease.caller)
  }

  #setInput(lease: Lease | undefined, input: LeaseInput | null): void {
    if (lease === undefined || isSameInput(lease.input, input)) return
    // Copy the bytes, because they are a view into a whole frame.
    lease.input = input && { value: new Uint8Array(input.value), changedAt: input.changedAt }
    this.#inputs = null
  }
}

function isSameInput(a: LeaseInput | null, b: LeaseInput | null): boolean {
  return a === null || b === null ? a === b : a.changedAt === b.changedAt && bytesEqual(a.value, b.value)
}

function latestInputOf(leases: Iterable<Lease>): LeaseInput | null {
  let latest: LeaseInput | null = null
  for (const { input } of leases) if (input !== null && input.changedAt >= (latest?.changedAt ?? 0)) latest = input
  return latest
}
