import type { Descriptor, NodeInfo } from '../../common/base/descriptor.js'
import type { Key, NodeId, RangeId, Version } from '../../common/base/ids.js'
import { META_RANGE } from '../../common/base/ids.js'
import { compareEnds } from '../../common/base/span.js'
import type { EntryBatch } from './entry-batch.js'
import {
  type Counter,
  counterKey,
  decodeDescriptor,
  decodeId,
  decodeNode,
  descriptorKey,
  encodeMeta,
  nodeKey,
  tokenKey,
} from './meta.js'
import type { AllocateCommand, Outcome, PublishCommand, UnpublishCommand } from './types.js'

// Applies the commands of the meta range, the system range that tells clients and nodes where all other ranges are. It
// also holds the counters from which new range and node ids are allocated.

const NOT_META_RANGE: Outcome = {
  kind: 'invalid',
  reason: 'publish and allocate commands are valid only in the meta range',
}

/**
 * Updates the meta range's index of ranges and nodes, and raises its id counters above every id in the command.
 *
 * A cluster's initial ranges and nodes have fixed ids, which must never be allocated again. So the counters are created
 * only by a command whose descriptors cover the whole key space. No range can split before ids are available, so these
 * descriptors are all the initial ranges. The command must also list every initial node.
 *
 * Corrupt ("lost") index rows are overwritten, since range leaders keep reporting until the index is correct. Corrupt
 * counters are left alone, because a guessed value could reuse an id.
 */
export function applyPublish(command: PublishCommand, range: RangeId, batch: EntryBatch): Outcome {
  if (range !== META_RANGE) return NOT_META_RANGE
  const current = (key: Key) => (batch.isLost(key) ? null : batch.get(key))
  for (const [key, descriptor] of newestByEnd(command.descriptors)) {
    const stored = current(key)
    if (stored !== null && !isNewer(descriptor, decodeDescriptor(stored.value))) continue
    batch.put(key, command.version, 'json', encodeMeta(descriptor))
  }
  for (const [id, node] of new Map(command.nodes.map((each) => [each.node, each]))) {
    const stored = current(nodeKey(id))
    if (stored !== null && isSameNode(node, decodeNode(stored.value))) continue
    batch.put(nodeKey(id), command.version, 'json', encodeMeta(node))
  }
  const complete = coversEverything(command.descriptors)
  raiseCounter('range', highestRange(command) + 1, { complete, batch, version: command.version })
  raiseCounter('node', highestNode(command) + 1, { complete, batch, version: command.version })
  return { kind: 'done', version: command.version }
}

export function applyUnpublish({ descriptors, version }: UnpublishCommand, range: RangeId, batch: EntryBatch): Outcome {
  if (range !== META_RANGE) return NOT_META_RANGE
  for (const descriptor of descriptors) {
    const key = descriptorKey(descriptor.span.end)
    const stored = batch.isLost(key) ? null : batch.get(key)
    if (stored !== null && !isNewer(decodeDescriptor(stored.value), descriptor)) batch.delete(key, version)
  }
  return { kind: 'done', version }
}

/** Allocates `count` consecutive ids and returns the first. A repeated token gets the same result. */
export function applyAllocate(command: AllocateCommand, range: RangeId, batch: EntryBatch): Outcome {
  const { counter, count, token, version } = command
  if (range !== META_RANGE) return NOT_META_RANGE
  if (!Number.isSafeInteger(count) || count < 1) return { kind: 'invalid', reason: `cannot allocate ${count} ids` }
  if (batch.readsLostKey(command)) return { kind: 'lost' }
  const previous = token === null ? null : batch.get(tokenKey(counter, token))
  if (previous !== null) return { kind: 'allocated', version, first: decodeId(previous.value) }
  const stored = batch.get(counterKey(counter))
  if (stored === null) {
    return {
      kind: 'invalid',
      reason: 'the initial ranges and nodes must be published, in one command, before ids are allocated',
    }
  }
  const first = decodeId(stored.value)
  if (!Number.isSafeInteger(first + count)) return { kind: 'invalid', reason: `cannot allocate ${count} ids` }
  batch.put(counterKey(counter), version, 'json', encodeMeta(first + count))
  if (token !== null) batch.put(tokenKey(counter, token), version, 'json', encodeMeta(first))
  return { kind: 'allocated', version, first }
}

/** Keeps only the newest descriptor for each end key, because a command may write a key only once. */
function newestByEnd(descriptors: readonly Descriptor[]): Map<Key, Descriptor> {
  const newest = new Map<Key, Descriptor>()
  for (const descriptor of descriptors) {
    const key = descriptorKey(descriptor.span.end)
    const other = newest.get(key)
    if (other === undefined || isNewer(descriptor, other)) newest.set(key, descriptor)
  }
  return newest
}

/** A descriptor's generation rises with every split, and its epoch with every membership change. */
function isNewer(descriptor: Descriptor, known: Descriptor): boolean {
  if (descriptor.generation !== known.generation) return descriptor.generation > known.generation
  return descriptor.epoch > known.epoch
}

function isSameNode(a: NodeInfo, b: NodeInfo): boolean {
  return a.clientAddress === b.clientAddress && a.peerAddress === b.peerAddress && a.pid === b.pid
}

function coversEverything(descriptors: readonly Descriptor[]): boolean {
  const spans = descriptors.map(({ span }) => span).sort((a, b) => (a.start < b.start ? -1 : a.start > b.start ? 1 : 0))
  // All keys below `covered` are covered. Null stands for the end of the key space.
  let covered: Key | null = '' as Key
  for (const { start, end } of spans) {
    if (covered === null || start > covered) break
    if (compareEnds(end, covered) > 0) covered = end
  }
  return covered === null
}

function highestRange({ descriptors }: PublishCommand): RangeId {
  return descriptors.reduce((highest, { range }) => (range > highest ? range : highest), 0 as RangeId)
}

function highestNode({ descriptors, nodes }: PublishCommand): NodeId {
  const mentioned = [...nodes, ...descriptors.flatMap(({ replicas }) => replicas)]
  return mentioned.reduce((highest, { node }) => (node > highest ? node : highest), 0 as NodeId)
}

/** Raises a counter to `next`. A missing counter is created only if the command lists all ranges (`complete`). */
function raiseCounter(
  counter: Counter,
  next: number,
  from: { complete: boolean; batch: EntryBatch; version: Version },
): void {
  const { complete, batch, version } = from
  const key = counterKey(counter)
  if (batch.isLost(key)) return
  const stored = batch.get(key)
  if (stored === null ? !complete : decodeId(stored.value) >= next) return
  batch.put(key, version, 'json', encodeMeta(next))
}
