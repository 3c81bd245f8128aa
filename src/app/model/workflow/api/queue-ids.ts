/**
 * All runs of a queue are in one shard, and a run's id decides its shard. So the id of a queued run ends with a number
 * that makes it hash like the queue's key (decision 0090).
 */
import { hash } from 'node:crypto'
import { isScopedId } from '../../entity/lifecycle/incarnation.js'
import { shardNumber } from '../../entity/rows.js'

/**
 * A workflow with a queue has a number of shards that divides this one. So an id that fits here fits every such
 * workflow, and whoever makes it need not know how many shards are stored.
 */
export const QUEUE_SHARDS_MAX = 64
/** These are 60 bits, so even among a million keys it is unlikely that two have the same. */
const KEY_HASH_LENGTH = 10

/** Returns an id for the queue with this key. Different names give different ids, and the same name the same. */
export function idInQueue(key: string, name: string): string {
  return idWithSuffix({ key, name, keyHash: '' })
}

/**
 * Like `idInQueue`, for a name that other keys may use too. Two keys can have the same slot, so the id also has a hash of
 * the key. Otherwise the start or the signal for one would now and then reach the run of the other.
 */
export function idOfNameInQueue(key: string, name: string): string {
  return idWithSuffix({ key, name, keyHash: hash('sha256', key, 'base64url').slice(0, KEY_HASH_LENGTH) })
}

function idWithSuffix({ key, name, keyHash }: { key: string; name: string; keyHash: string }): string {
  const slot = slotOf(key)
  // The end of a scoped id must stay, because it keeps HTTP clients from taking the id first.
  const end = isScopedId(name) ? name.slice(name.lastIndexOf('~')) : ''
  const start = name.slice(0, name.length - end.length)
  for (let number = 0; ; number++) {
    const id = `${start}-${keyHash}${number}${end}`
    if (slotOf(id) === slot) return id
  }
}

export function fitsQueue({ id, key, shards }: { id: string; key: string; shards: number }): boolean {
  return shards === 1 || slotOf(id) === slotOf(key)
}

export function describeForeignId(workflow: string, { id, key }: { id: string; key: string }): string {
  const problem = `${workflow} has a queue, so this run cannot have the id ${id}`
  const remedy = `use ${idOfNameInQueue(key, id)}, which queuedId(workflow, input, name) makes of it`
  return `${problem}; ${remedy}, or start the run without an id`
}

function slotOf(idOrKey: string): number {
  return shardNumber(idOrKey, QUEUE_SHARDS_MAX)
}
