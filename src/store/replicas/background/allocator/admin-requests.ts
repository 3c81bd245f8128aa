import { NO_VERSION, type NodeId } from '../../../../common/base/ids.js'
import { unmatchedEntries } from '../../../../common/base/locality.js'
import { PROBLEMS_MAX } from '../../../../common/base/placement.js'
import type { NodePlacement, PlacementOperation } from '../../../../common/protocol/placement.js'
import type { ConfigureRequest, PlacementRequest, Reply, ReplyError } from '../../../../common/protocol/requests.js'
import type { ClusterSettings } from '../../../kv/meta.js'
import {
  type AllocatorOperation,
  type ClusterView,
  isBeingRemoved,
  type NodeView,
} from '../../../placement/cluster-view.js'
import { explainPlacement, findPlacementProblems, whyCannotVacate } from '../../../placement/explain.js'
import { planPlacement, previewOperations } from '../../../placement/plan.js'
import { errorReply, failure, outcomeReply, type ProposalResult } from '../../base/replies.js'
import type { Allocator } from './allocator.js'

/**
 * Builds the report behind `holdfast placement status` and `holdfast range explain`.
 *
 * The cluster is reported as `balanced` only if it is steady and the planner finds nothing to do. Steady means that no
 * operation or joint configuration change is in progress, and every range has a known leader and size.
 */
export function placementReply(allocator: Allocator, self: NodeId, request: PlacementRequest): Reply {
  const { id, dryRun } = request
  const view = allocator.view()
  const explained = view.ranges.find(({ range }) => range === request.explain)
  if (request.explain !== null && explained === undefined) {
    return errorReply(
      id,
      failure(
        'NOT_FOUND',
        `the allocator does not know range ${request.explain}. List the ranges with \`holdfast range list\``,
      ),
    )
  }
  const { memberships: _, localities: __, ...settings } = allocator.settings
  const isSteady =
    view.running.length === 0 &&
    view.ranges.every(({ bytes, isJoint, leader }) => bytes !== null && leader !== null && !isJoint)
  const report = {
    allocator: self,
    settings: {
      ...settings,
      leaderPreference: settings.leaderPreference ?? [],
      snapshotBytesPerSecond: allocator.snapshotBytesPerSecond,
      mergeRanges: settings.mergeRanges ?? false,
    },
    progress: allocator.progress(view),
    balanced: isSteady && planPlacement(view).length === 0,
    nodes: view.nodes.map((node) => nodeRow(node, view)),
    running: view.running.map(operationRow),
    completed: allocator.operations.completed.map(operationRow),
    planned: dryRun ? previewOperations(view).map(operationRow) : [],
    problems: findPlacementProblems(view).slice(0, PROBLEMS_MAX),
  }
  const paused = settings.paused ? ['placement is paused: no new operations are started'] : []
  const explanation = explained === undefined ? [] : [...explainPlacement(view, explained), ...paused]
  return { kind: 'placement', id, version: NO_VERSION, report, explanation }
}

function operationRow({ range, kind, from, to, bytes, rule, reason }: AllocatorOperation): PlacementOperation {
  return { range, kind, from, to, bytes, rule, reason }
}

function nodeRow(
  { node: id, health, membership, locality, busyPercent }: NodeView,
  { ranges }: ClusterView,
): NodePlacement {
  const hosted = ranges.filter(({ voters }) => voters.includes(id))
  const led = hosted.filter(({ leader }) => leader === id)
  const bytes = hosted.reduce((sum, each) => sum + (each.bytes ?? 0), 0)
  const load = led.reduce((sum, each) => sum + each.load, 0)
  return { id, health, membership, locality, replicas: hosted.length, bytes, leaders: led.length, load, busyPercent }
}

/** Validates and saves a change to the placement settings or to a node's membership status. */
export function configure(allocator: Allocator, request: ConfigureRequest, reply: (reply: Reply) => void): void {
  const { id } = request
  if (request.mergeRanges && !allocator.supportsMerges) {
    const message = 'ranges cannot merge before the upgrade is finalized: run `holdfast node finalize-upgrade` first'
    return reply(errorReply(id, failure('FAILED_PRECONDITION', message)))
  }
  const settings = applyChange(allocator.settings, request)
  const rejection =
    validatePreference(allocator, request) ??
    validateChange({ ...allocator.view(), replicas: settings.replicas }, request)
  if (rejection !== null) return reply(errorReply(id, rejection))
  allocator.saveSettings(settings, (result) => reply(configuredReply(id, result)))
}

export function configuredReply(id: number, result: ProposalResult): Reply {
  const isDone = result.kind === 'written' || result.kind === 'done'
  return isDone ? { kind: 'configured', id, version: NO_VERSION } : outcomeReply(id, result, () => [])
}

/**
 * Returns the settings with the request's non-null fields applied. Decommissioning a node that is already
 * decommissioned changes nothing.
 */
function applyChange(
  settings: ClusterSettings,
  { replicas, deadAfterMs, paused, snapshotBytesPerSecond, mergeRanges, leaderPreference, node }: ConfigureRequest,
): ClusterSettings {
  const { memberships } = settings
  const keepsMembership =
    node === null || (node.membership === 'decommissioning' && memberships[node.id] === 'decommissioned')
  return {
    ...settings,
    replicas: replicas ?? settings.replicas,
    deadAfterMs: deadAfterMs ?? settings.deadAfterMs,
    paused: paused ?? settings.paused,
    mergeRanges: mergeRanges ?? settings.mergeRanges,
    snapshotBytesPerSecond: snapshotBytesPerSecond ?? settings.snapshotBytesPerSecond,
    leaderPreference: leaderPreference?.entries ?? settings.leaderPreference,
    memberships: keepsMembership ? memberships : { ...memberships, [node.id]: node.membership },
  }
}

/** Returns why the leader preference cannot be set, or null if it can. */
function validatePreference(allocator: Allocator, { leaderPreference }: ConfigureRequest): ReplyError | null {
  if (leaderPreference === null || leaderPreference.entries.length === 0) return null
  const { nodes } = allocator.view()
  const [unmatched] = unmatchedEntries(leaderPreference.entries, nodes)
  if (unmatched === undefined) return null
  const members = nodes.filter(({ membership }) => membership !== 'decommissioned')
  const localities = [...new Set(members.map(({ locality }) => locality.join() || 'unknown'))].join('; ')
  return failure(
    'FAILED_PRECONDITION',
    `the leader preference ${unmatched} matches no node. The nodes' localities (see --locality) are: ${localities}`,
  )
}

/** Returns why the change is not allowed, or null if it is. `view` must already have the new replication factor. */
function validateChange(view: ClusterView, { replicas, node: change }: ConfigureRequest): ReplyError | null {
  const members = view.nodes.filter((each) => !isBeingRemoved(each)).map(({ node }) => node)
  if (replicas !== null && replicas > members.length) {
    return failure(
      'FAILED_PRECONDITION',
      `${replicas} replicas require ${replicas} nodes, but the cluster has ${members.length}. Add nodes first`,
    )
  }
  if (change === null) return null
  const { id, membership } = change
  const node = view.nodes.find((each) => each.node === id)
  if (node === undefined) return failure('NOT_FOUND', `there is no node ${id}; expected one of ${members.join(', ')}`)
  if (membership === 'active' || membership === 'decommissioned' || membership === node.membership) return null
  if (isBeingRemoved(node)) {
    return membership === 'decommissioning'
      ? null
      : failure(
          'FAILED_PRECONDITION',
          `node ${id} is ${node.membership}. Run \`holdfast node decommission ${id} --cancel\` first`,
        )
  }
  const reason = whyCannotVacate(view, node.node, membership)
  return reason === null
    ? null
    : failure(
        'FAILED_PRECONDITION',
        `cannot ${membership === 'decommissioning' ? 'decommission' : 'drain'} node ${id}: ${reason}`,
      )
}
