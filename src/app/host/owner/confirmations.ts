import { type GroupKey, type Head, keys, type RowKey } from '../../entity/rows.js'
import type { AppPorts } from '../ports.js'
import { coalesced, growingDeadline, persist } from '../timing.js'
import { Fenced } from './fence.js'
import type { Group } from './group.js'

/** A read for many groups waits for its slowest range; after this time each head is read alone. */
const TOGETHER = { timeout: 500 }

/**
 * Shows that no other host has taken a step in a group, with one read for all queries of a tick, like ReadIndex in Raft.
 *
 * Every claim writes the app's epoch row, after its head and before its first step. So if a group's head was ours when it
 * was read after some version of that row, no other claim has taken a step for as long as the row has this version.
 */
export class Confirmations {
  isClosed = false
  readonly #ports: AppPorts
  readonly #key: RowKey
  /** The version of the epoch row after which the head was last found to be ours. */
  readonly #epochs = new WeakMap<Group, number>()
  #waiting = new Map<Group, (() => void)[]>()

  constructor(ports: AppPorts, app: string) {
    this.#ports = ports
    this.#key = keys.epoch(app)
  }

  /** Resolves after a write of the epoch row that began after the call. */
  readonly announceClaim = coalesced(async () => {
    const put = (tries: number) => this.#ports.db.put(this.#key, null, { codec: 'msgpack', ...growingDeadline(tries) })
    await persist(this.#ports, () => !this.isClosed, put)
  })

  /** Calls `action` if no other claim had taken a step at some moment after this call; else ends the group. */
  confirm(group: Group, action: () => void): void {
    if (this.#waiting.size === 0) this.#ports.clock.defer(() => void this.#round())
    if (this.#waiting.get(group)?.push(action) === undefined) this.#waiting.set(group, [action])
  }

  /** The head of each group. A range without a leader holds up the others only for a moment. */
  readHeads(groups: readonly { readonly key: GroupKey }[]): Promise<Head | undefined>[] {
    const { db } = this.#ports
    const heads = groups.map(({ key }) => keys.head(key))
    const together = db.getMany<Head>(heads, TOGETHER).catch(() => null)
    return heads.map((key, at) => together.then((all) => (all === null ? db.get<Head>(key) : all[at])))
  }

  async #round(): Promise<void> {
    const waiting = this.#waiting
    this.#waiting = new Map()
    const confirmed = (group: Group) => {
      for (const action of waiting.get(group)!) if (group.phase !== 'ended') action()
    }
    const epoch = (await this.#ports.db.getEntry(this.#key, TOGETHER).catch(() => undefined))?.version
    const doubtful: Group[] = []
    for (const group of waiting.keys()) {
      if (epoch !== undefined && this.#epochs.get(group) === epoch) confirmed(group)
      else doubtful.push(group)
    }
    for (const [at, read] of this.readHeads(doubtful).entries()) {
      const group = doubtful[at]!
      read
        .catch(async () => (await group.fence.readHead())?.value)
        .then((head) => {
          if (head?.by !== group.fence.by) throw new Fenced(head)
          if (epoch !== undefined) this.#epochs.set(group, epoch)
          confirmed(group)
        })
        .catch(group.end)
    }
  }
}
