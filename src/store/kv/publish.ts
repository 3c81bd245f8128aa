import type { Descriptor, NodeInfo } from '../../common/base/descriptor.js'
import type { Key, NodeId, RangeId, Version } from '../../common/base/ids.js'
import { META_RANGE } from '../../common/base/ids.js'
import { compareEnds } from '../../common/base/span.js'
import type { Draft } from './draft.js'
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
import type { AllocateCommand, Outcome, PublishCommand } from './types.js'

const ELSEWHERE: Outcome = { kind: 'invalid', reason: 'only the meta range publishes and allocates' }

/**
 * Updates the index of ranges and nodes, and the counters that their ids are allocated from.
 *
 * The ranges and nodes that a cluster starts with have fixed ids, so each counter must start above them. It is created
 * by the first publish whose descriptors cover the whole key space: before the first allocation these can only be all
 * the initial ranges. That publish must name every initial node, too. Until then nothing can be allocated. Every later
 * publish raises a counter that is not above the ids it names.
 *
 * Damaged entries of the index are written anew, since the leaders of all ranges report until the index is right.
 * Counters are not.
 */
export function applyPublish(command: PublishCommand, range: RangeId, draft: Draft): Outcome {
  if (range !== META_RANGE) return ELSEWHERE
  const present = (key: Key) => (draft.isLost(key) ? null : draft.present(key))
  for (const [key, descriptor] of newestByEnd(command.descriptors)) {
    const stored = present(key)
    if (stored !== null && !isNewer(descriptor, decodeDescriptor(stored.value))) continue
    draft.put(key, command.version, 'json', encodeMeta(descriptor))
  }
  for (const [id, node] of new Map(command.nodes.map((each) => [each.node, each]))) {
    const stored = present(nodeKey(id))
    if (stored !== null && isSameNode(node, decodeNode(stored.value))) continue
    draft.put(nodeKey(id), command.version, 'json', encodeMeta(node))
  }
  const complete = coversEverything(command.descriptors)
  raise('range', highestRange(command) + 1, { complete, draft, version: command.version })
  raise('node', highestNode(command) + 1, { complete, draft, version: command.version })
  return { kind: 'done', version: command.version }
}

/** Allocates `count` ids, from `first` on. Repeated with the same token, it returns the same `first`. */
export function applyAllocate(command: AllocateCommand, range: RangeId, draft: Draft): Outcome {
  const { counter, count, token, version } = command
  if (range !== META_RANGE) return ELSEWHERE
  if (!Number.isSafeInteger(count) || count < 1) return { kind: 'invalid', reason: `cannot allocate ${count} ids` }
  if (draft.lacks(command)) return { kind: 'lost' }
  const given = token === null ? null : draft.present(tokenKey(counter, token))
  if (given !== null) return { kind: 'allocated', version, first: decodeId(given.value) }
  const stored = draft.present(counterKey(counter))
  if (stored === null) {
    return {
      kind: 'invalid',
      reason: 'the initial ranges and nodes must be published, in one command, before ids are allocated',
    }
  }
  const first = decodeId(stored.value)
  if (!Number.isSafeInteger(first + count)) return { kind: 'invalid', reason: `cannot allocate ${count} ids` }
  draft.put(counterKey(counter), version, 'json', encodeMeta(first + count))
  if (token !== null) draft.put(tokenKey(counter, token), version, 'json', encodeMeta(first))
  return { kind: 'allocated', version, first }
}

/** One record per key: of two descriptors with the same end, the newer one. */
function newestByEnd(descriptors: readonly Descriptor[]): Map<Key, Descriptor> {
  const newest = new Map<Key, Descriptor>()
  for (const descriptor of descriptors) {
    const key = descriptorKey(descriptor.span.end)
    const other = newest.get(key)
    if (other === undefined || isNewer(descriptor, other)) newest.set(key, descriptor)
  }
  return newest
}

function isNewer(descriptor: Descriptor, known: Descriptor): boolean {
  if (descriptor.generation !== known.generation) return descriptor.generation > known.generation
  return descriptor.epoch > known.epoch
}

function isSameNode(a: NodeInfo, b: NodeInfo): boolean {
  return a.clientAddress === b.clientAddress && a.peerAddress === b.peerAddress && a.pid === b.pid
}

function coversEverything(descriptors: readonly Descriptor[]): boolean {
  const spans = descriptors.map(({ span }) => span).sort((a, b) => (a.start < b.start ? -1 : a.start > b.start ? 1 : 0))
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
  const named = [...nodes, ...descriptors.flatMap(({ replicas }) => replicas)]
  return named.reduce((highest, { node }) => (node > highest ? node : highest), 0 as NodeId)
}

function raise(counter: Counter, next: number, from: { complete: boolean; draft: Draft; version: Version }): void {
  const { complete, draft, version } = from
  const key = counterKey(counter)
  if (draft.isLost(key)) return
  const stored = draft.present(key)
  if (stored === null ? !complete : decodeId(stored.value) >= next) return
  draft.put(key, version, 'json', encodeMeta(next))
}
