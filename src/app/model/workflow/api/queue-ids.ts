/**
 * All runs of a queue are in one shard, and a run's id decides its shard. So the id of a queued run ends with a number
 * that makes it hash like the queue's key (decision 0090).
 */
import { isScopedId } from '../../entity/lifecycle/incarnation.js'
import { shardNumber } from '../../entity/rows.js'

/**
 * A workflow with a queue has a number of shards that divides this one. So an id that fits here fits every such
 * workflow, and whoever makes it need not know how many shards are stored.
 */
export const QUEUE_SHARDS_MAX = 64

/** Returns an id for the queue with this key. Different names give different ids, and the same name the same. */
export function idInQueue(key: string, name: string): string {
  const slot = slotOf(key)
  // The end of a scoped id must stay, because it keeps HTTP clients from taking the id first.
  const end = isScopedId(name) ? name.slice(name.lastIndexOf('~')) : ''
  const start = name.slice(0, name.length - end.length)
  for (let number = 0; ; number++) {
    const id = `${start}-${number}${end}`
    if (slotOf(id) === slot) return id
  }
}

export function fitsQueue({ id, key, shards }: { id: string; key: string; shards: number }): boolean {
  return shards === 1 || slotOf(id) === slotOf(key)
}

export function describeForeignId(workflow: string, { id, key }: { id: string; key: string }): string {
  const problem = `${workflow} has a queue, so this run cannot have the id ${id}`
  const remedy = `use ${idInQueue(key, id)}, which queuedId(workflow, input, name) makes of it`
  return `${problem}; ${remedy}, or start the run without an id`
}

function slotOf(idOrKey: string): number {
  return shardNumber(idOrKey, QUEUE_SHARDS_MAX)
}
