import type { EntityKey } from '../../../model/entity/rows.js'
import { encode } from '../../../model/entity/values/values.js'
import type { RunStatus } from '../../../model/workflow/api/types.js'
import { comparePositions, type OutputPosition } from '../../../model/workflow/rows/output-rows.js'
import { isFinished, type RunEntityState, type RunState } from '../../../model/workflow/state/run.js'
import { failureOf, type HostReply, type OutputPage, type OutputRequest, type Respond } from '../../base/messages.js'
import type { Shard } from '../../owner/shard.js'
import { readRows } from './output-store.js'
import type { OutputRow, OutputTail } from './output-tail.js'

/** A reader gets an empty page after this time, so readers that have gone away do not accumulate. */
const WAIT_MS = 20_000

/** The readers that have reached the same position. They share one reply, and one read of the store. */
interface ReaderGroup {
  readonly after: OutputPosition
  readonly sinceMs: number
  readonly callers: Respond[]
}

/**
 * Answers the long polls for one run's output. Readers pull, so nothing is queued for one that is slow.
 *
 * A reader names the position after which it wants events. The newest events, those after `tail.cachedAfter`, come from
 * memory. A reader that is further behind catches up from the store.
 */
export class OutputReaders {
  readonly #shard: Shard
  readonly #key: EntityKey
  readonly #startedAt: number
  readonly #tail: OutputTail
  /** The groups that wait for new events, and those that wait for the store, by position. */
  readonly #waiting = new Map<string, ReaderGroup>()
  readonly #catchingUp = new Map<string, ReaderGroup>()

  constructor(shard: Shard, key: EntityKey, startedAt: number, tail: OutputTail) {
    this.#shard = shard
    this.#key = key
    this.#startedAt = startedAt
    this.#tail = tail
  }

  serve(run: RunState, { after, isFirst }: OutputRequest, respond: Respond): void {
    const group = { after, sinceMs: this.#shard.host.ports.clock.monotonicMs(), callers: [respond] }
    if (comparePositions(after, this.#tail.cachedAfter) < 0) return this.#catchUp(group)
    if (this.#maybeRespond(run, group)) return
    // A reader's first poll does not wait, so that it learns at once that the run exists.
    if (isFirst) this.#respondEmpty(group)
    else join(this.#waiting, group)
  }

  /** Must follow every change of the run or its stream. */
  publish(run: RunState): void {
    for (const [name, group] of this.#waiting) if (this.#maybeRespond(run, group)) this.#waiting.delete(name)
  }

  /** Expires old long polls. Returns whether any readers remain. */
  sweep(nowMs: number): boolean {
    for (const [name, group] of this.#waiting) {
      if (nowMs - group.sinceMs < WAIT_MS) break
      this.#waiting.delete(name)
      this.#respondEmpty(group)
    }
    return this.#waiting.size + this.#catchingUp.size > 0
  }

  #maybeRespond({ status }: RunState, { after, callers }: ReaderGroup): boolean {
    const rows = this.#tail.rowsAfter(after)
    const endedAs = isFinished(status) ? status : undefined
    if (rows.length === 0 && endedAs === undefined) return false
    const reply = this.#replyOf(rows, rows.at(-1)?.last ?? after, endedAs)
    // Events are final once they are committed. But to say that the run has ended, this host must confirm that it still
    // owns the shard, because the run may have been restarted under a new owner.
    if (endedAs === undefined) this.#shard.commits.afterCommit(() => respondAll(callers, reply))
    else this.#shard.afterConfirmedCommit(() => respondAll(callers, reply))
    return true
  }

  #respondEmpty({ after, callers }: ReaderGroup): void {
    respondAll(callers, this.#replyOf([], after))
  }

  #catchUp(group: ReaderGroup): void {
    if (!join(this.#catchingUp, group)) return
    const shard = this.#shard
    const span = { after: group.after, upTo: this.#tail.cachedAfter }
    const finish = (reply: HostReply) => {
      this.#catchingUp.delete(group.after.join())
      respondAll(group.callers, reply)
    }
    // If the run was deleted during the read, the rows may belong to a later run with its id. The reader then gets an
    // empty page, and its next poll fails.
    const finishIfCurrent = async (reply: HostReply) => {
      const { machine } = await shard.load(this.#key.id)
      const { run } = (machine?.state ?? {}) as RunEntityState
      finish(run?.startedAt === this.#startedAt ? reply : this.#replyOf([], group.after))
    }
    // Ownership is confirmed after the read. A new owner may still be adding events before `cachedAfter`, or may have
    // given the id to another run, which this host's memory would not show.
    shard.commits.afterCommit(() =>
      shard.readLast(() => readRows(shard.host.ports.db, this.#key, span), {
        done: ({ rows, upTo }) => shard.confirmOwnership(() => void finishIfCurrent(this.#replyOf(rows, upTo))),
        failed: (error) => finish(failureOf(error)),
      }),
    )
  }

  #replyOf(rows: readonly OutputRow[], upTo: OutputPosition, endedAs?: RunStatus): HostReply {
    const startedAt = this.#startedAt
    const reply: OutputPage = { startedAt, rows: rows.map(({ bytes }) => bytes), upTo, ...(endedAs && { endedAs }) }
    return { type: 'outcomes', outcomes: [encode({ reply })] }
  }
}

/** Adds a group, or its callers to the group at the same position. Returns whether the position is new. */
function join(groups: Map<string, ReaderGroup>, group: ReaderGroup): boolean {
  const name = group.after.join()
  const existing = groups.get(name)
  if (existing === undefined) groups.set(name, group)
  else existing.callers.push(...group.callers)
  return existing === undefined
}

function respondAll(callers: readonly Respond[], reply: HostReply): void {
  for (const respond of callers) respond(reply)
}
