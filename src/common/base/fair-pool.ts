/** Whom a node charges for a request. Resources are divided among users first, and then among a user's connections. */
export interface ClientId {
  readonly user: string
  readonly connection: string
}

/** A client may hold this many times what remains free, so a single one can fill four fifths of a pool. */
const HELD_PER_FREE = 4

interface UserUsage {
  held: number
  readonly connections: Map<string, number>
}

/**
 * Counts how much of a bounded resource each client holds, and decides who may have more (decision 0059). It keeps
 * nothing for a client that holds nothing.
 */
export class FairPool {
  readonly capacity: number
  readonly #users = new Map<string, UserUsage>()
  #used = 0

  constructor(capacity: number) {
    this.capacity = capacity
  }

  get used(): number {
    return this.#used
  }

  /**
   * The rule for a hard limit, above which requests are rejected. The more a client holds, the more it must leave free
   * for the others. Network switches share their buffers this way (Choudhury and Hahne, dynamic thresholds).
   */
  fits(client: ClientId, amount: number): boolean {
    const free = this.capacity - this.#used - amount
    if (free < 0) return false
    if (this.#used <= HELD_PER_FREE * free) return true
    const user = this.#users.get(client.user)
    if (user === undefined) return true
    // Scaling by the number of connections keeps a user from gaining by opening more of them.
    const scaled = ((user.connections.get(client.connection) ?? 0) + amount) * user.connections.size
    return Math.min(user.held, scaled) <= HELD_PER_FREE * free
  }

  /**
   * The rule for a concurrency target, above which requests wait. Anyone may use idle capacity. A client below its
   * equal share may exceed the target, so that it never waits for the work of others to finish.
   */
  mayStart(client: ClientId): boolean {
    if (this.#used < this.capacity) return true
    const user = this.#users.get(client.user)
    if (user === undefined) return true
    const share = this.capacity / this.#users.size
    const held = user.connections.get(client.connection) ?? 0
    return held < share / user.connections.size && user.held < 2 * share
  }

  add(client: ClientId, amount: number): void {
    if (amount === 0) return
    let user = this.#users.get(client.user)
    if (user === undefined) {
      user = { held: 0, connections: new Map() }
      this.#users.set(client.user, user)
    }
    this.#used += amount
    user.held += amount
    const held = (user.connections.get(client.connection) ?? 0) + amount
    if (user.held === 0) this.#users.delete(client.user)
    else if (held === 0) user.connections.delete(client.connection)
    else user.connections.set(client.connection, held)
  }

  remove(client: ClientId, amount: number): void {
    this.add(client, -amount)
  }
}
