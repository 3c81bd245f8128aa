/**
 * All runs of a queue are in one shard, and a run's id decides its shard. So the id of a queued run ends with a number
 * that makes it hash like the queue's key (decision 0090).
 */
import { assert } from '../../../../common/base/assert.js'
import { isScopedId } from '../../entity/lifecycle/incarnation.js'
import { shardNumber } from '../../entity/rows.js'

/**
 * A workflow with a queue has a number of shards that divides this one. So an id that fits here fits every such
 * workflow, and whoever makes it need not know how many shards are stored.
 */
export const QUEUE_SHARDS_MAX = 64

/** Returns an id for the queue with this key. Different names give different ids, and the same name the same. */
export function idInQueue(key: string, name: string): string {
  return idInSlot(slotOf(key), name)
}

/** A run fits a queue if its id has the same slot as the key. */
export function slotOf(idOrKey: string): number {
  return shardNumber(idOrKey, QUEUE_SHARDS_MAX)
}

export function idInSlot(slot: number, name: string): string {
  assert(Number.isInteger(slot) && slot >= 0 && slot < QUEUE_SHARDS_MAX, 'some id has the slot')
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

export function describeForeignId(workflow: string, id: string): string {
  const problem = `${workflow} has a queue, so its run cannot have the id ${id}`
  return `${problem}; make the id with queuedId(workflow, input, name), or start the run without one`
}
