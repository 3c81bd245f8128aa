import { describePlacement } from '../../src/common/base/placement.js'
import type { ClusterStatus, PlacementReport } from '../../src/client/index.js'
import { showKey } from '../input/keys.js'
import { oneLine, table } from './tables.js'

const SECURITY_NOTES = { loopback: '', tls: ', TLS', insecure: ', INSECURE' }
const INSECURE =
  '\nNodes run with --insecure: whoever reaches one can read and change everything. See docs/guides/security.md.'

export function nodesTable(status: ClusterStatus, placement: PlacementReport | null = null): string {
  const intentOf = (node: number) => {
    const intent = placement?.nodes.find(({ id }) => id === node)?.membership ?? 'active'
    return intent === 'active' ? '' : `, ${intent}`
  }
  return table(
    ['NODE', 'ADDRESS', 'PEER ADDRESS', 'PID', 'STATE', 'REPLICAS', 'LEADERS'],
    status.nodes.map((node) => [
      node.id,
      node.address,
      node.peerAddress,
      node.pid ?? '-',
      (node.up ? 'up' : 'no answer') + SECURITY_NOTES[node.security ?? 'loopback'] + intentOf(node.id),
      node.replicas,
      node.leaders,
    ]),
  )
}

export function rangesTable(status: ClusterStatus): string {
  return table(
    ['RANGE', 'START', 'END', 'GENERATION', 'LEADER', 'REPLICAS', 'HISTORY HELD'],
    status.ranges.map((range) => [
      range.id,
      range.start === null ? '-∞' : oneLine(showKey(range.start)),
      oneLine(showKey(range.end)),
      range.generation,
      range.leader === null ? 'none' : `node ${range.leader}`,
      replicasOf(range),
      range.historyHeldMs === 0 ? '-' : `${Math.ceil(range.historyHeldMs / 60_000)} min`,
    ]),
  )
}

function replicasOf(range: ClusterStatus['ranges'][number]): string {
  const named = range.replicas.map((node, at) => {
    if (hasNoState(range, node)) return `${node} (no state)`
    return range.members[at]?.role === 'learner' ? `${node} (learner)` : node
  })
  const voters = range.members.filter(({ role }) => role !== 'learner')
  const live = voters.filter(({ node }) => range.states.some((state) => state.node === node)).length
  return `${named.join(' ')}${live < voters.length ? `, ${live} of ${voters.length} answer` : ''}`
}

/** Whether the node reports that its replica waits for a snapshot. */
function hasNoState({ states }: ClusterStatus['ranges'][number], node: number): boolean {
  return states.some((state) => state.node === node && !state.hasState)
}

const NO_MAJORITY =
  '\nA range lacks a majority: start the nodes that are down. If their data is lost for good, see `holdfast recover --help`.'

function lacksMajority({ leader, members, states }: ClusterStatus['ranges'][number]): boolean {
  const voters = members.filter(({ role }) => role !== 'learner')
  const present = voters.filter(({ node }) => states.some((state) => state.node === node))
  return leader === null && voters.length > 0 && 2 * present.length <= voters.length
}

const UNLISTED =
  '\nRanges are missing below: no node that answers has them. If a node runs that is not listed, ask it with --endpoint.'

/** Ranges are known only from their replicas. */
function lacksRanges({ ranges }: ClusterStatus): boolean {
  const starts = new Set(ranges.map(({ start }) => JSON.stringify(start)))
  return !starts.has('null') || ranges.some(({ end }) => !starts.has(JSON.stringify(end)))
}

function placementNote(report: PlacementReport | null): string {
  const isNotable = report !== null && (report.settings.paused || report.running.length + report.problems.length > 0)
  return isNotable ? `\nSee \`holdfast placement\`: ${describePlacement(report)}` : ''
}

export function summary(status: ClusterStatus, placement: PlacementReport | null): string {
  const up = status.nodes.filter((node) => node.up).length
  const led = status.ranges.filter((range) => range.leader !== null).length
  const warning = status.nodes.some(({ security }) => security === 'insecure') ? INSECURE : ''
  const unlisted = lacksRanges(status) ? UNLISTED : ''
  const advice = unlisted || status.ranges.some(lacksMajority) ? unlisted + NO_MAJORITY : placementNote(placement)
  return `cluster ${status.cluster}: ${up} of ${status.nodes.length} nodes answer, ${led} of ${status.ranges.length} ranges have a leader${advice}${warning}`
}
