import { clockProblems } from '../../src/client/clock-problems.js'
import type { ClusterStatus, PlacementReport } from '../../src/client/index.js'
import { isBeingReplaced, isMajority, LOST_FILES_ADVICE, nodeState } from '../../src/client/status.js'
import { describePlacementState, pluralize } from '../../src/common/base/placement.js'
import { showKey } from '../input/keys.js'
import { formatSize } from '../input/size.js'
import { localityNotes } from './locality-notes.js'
import { oneLine, table } from './tables.js'

const SECURITY_NOTES = { loopback: '', tls: ', TLS', insecure: ', INSECURE' }
const INSECURE =
  '\nNodes are running with --insecure: anyone who can reach one can read and change everything. See docs/guides/security.md.'

export function nodesTable(status: ClusterStatus, placement: PlacementReport | null = null): string {
  const intentOf = (node: number) => {
    const intent = placement?.nodes.find(({ id }) => id === node)?.membership ?? 'active'
    return intent === 'active' ? '' : `, ${intent}`
  }
  return table(
    ['NODE', 'ADDRESS', 'PEER ADDRESS', 'PID', 'STATE', 'REPLICAS', 'LEADERS', 'VERSION', 'DISK FREE'],
    status.nodes.map((node) => [
      node.id,
      node.address,
      node.peerAddress,
      node.pid ?? '-',
      nodeState(node) + SECURITY_NOTES[node.security ?? 'loopback'] + intentOf(node.id),
      node.replicas,
      node.leaders,
      node.softwareVersion ?? '-',
      node.diskFreeBytes === undefined ? '-' : formatSize(node.diskFreeBytes),
    ]),
  )
}

export function rangesTable(status: ClusterStatus): string {
  return table(
    ['RANGE', 'START', 'END', 'GENERATION', 'LEADER', 'REPLICAS', 'HISTORY PINNED'],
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
    if (awaitsSnapshot(range, node)) return `${node} (awaiting snapshot)`
    return range.members[at]?.role === 'learner' ? `${node} (learner)` : node
  })
  const voters = range.members.filter(({ role }) => role !== 'learner')
  const live = voters.filter(({ node }) => range.states.some((state) => state.node === node)).length
  return `${named.join(' ')}${live < voters.length ? `, ${live} of ${voters.length} up` : ''}`
}

/** Whether the node reports that its replica waits for a snapshot. */
function awaitsSnapshot({ states }: ClusterStatus['ranges'][number], node: number): boolean {
  return states.some((state) => state.node === node && !state.hasState)
}

const NO_MAJORITY =
  '\nA range has no majority among the nodes that answered within 2 s. Check again from another machine, and start those that are down.\nOnly if their data is permanently lost, see `holdfast recovery --help`.'

/** A leader does not prove a majority, because it takes a moment to notice that it has lost its followers. */
function lacksMajority(range: ClusterStatus['ranges'][number]): boolean {
  const voters = range.members.filter(({ role }) => role !== 'learner')
  const answered = voters.filter(({ node }) => range.states.some((state) => state.node === node))
  const present = answered.filter((voter) => !isBeingReplaced(voter, range))
  return voters.length > 0 && !isMajority(present, voters)
}

/** Whether all keys are served. A split or an election can cause 'no leader' for a moment. */
export function availabilityOf(status: ClusterStatus): 'available' | 'no leader' | 'no majority' {
  const intact = new Set(status.nodes.filter((node) => nodeState(node) !== 'files lost').map(({ id }) => id))
  const ranges = status.ranges.map((range) => ({
    ...range,
    states: range.states.filter(({ node }) => intact.has(node)),
  }))
  if (ranges.some(lacksMajority)) return 'no majority'
  return lacksRanges(status) || status.ranges.some(({ leader }) => leader === null) ? 'no leader' : 'available'
}

const MERGING_LISTED_MAX = 10
const UNLISTED =
  '\nRanges are missing below, because no reachable node has a replica of them. If a running node is not listed, query it with --endpoints.'

/** Whether the listed ranges leave a gap in the key space. A range is listed only if one of its replicas responded. */
function lacksRanges({ ranges }: ClusterStatus): boolean {
  const starts = new Set(ranges.map(({ start }) => JSON.stringify(start)))
  return !starts.has('null') || ranges.some(({ end }) => !starts.has(JSON.stringify(end)))
}

function placementNote(report: PlacementReport | null): string {
  const isNotable = report !== null && (report.settings.paused || report.running.length + report.problems.length > 0)
  return isNotable ? `\nSee \`holdfast placement status\`: ${describePlacementState(report)}` : ''
}

function lostFilesNote(status: ClusterStatus): string {
  const notes = status.nodes
    .filter((node) => nodeState(node) === 'files lost')
    .map(({ id, lostFiles = [] }) => `\nNode ${id} has lost data files, such as ${lostFiles[0]}. ${LOST_FILES_ADVICE}`)
  if (notes.length > 0 && availabilityOf(status) === 'no majority')
    notes.push('\nToo few nodes have their files, so the cluster refuses writes.')
  return notes.join('')
}

function catchUpNote({ nodes }: ClusterStatus): string {
  return nodes
    .map(({ id, catchingUp = [] }) => ({ id, count: catchingUp.length }))
    .filter(({ count }) => count > 0)
    .map(
      ({ id, count }) => `\nNode ${id} is catching up in ${pluralize(count, 'range')}. Do not stop another node yet.`,
    )
    .join('')
}

function replicationNote({ replication, nodes }: ClusterStatus): string {
  if (replication === undefined || replication.underReplicated.length === 0) return ''
  const { factor, underReplicated } = replication
  const advice = nodes.length < factor ? ` Add ${pluralize(factor - nodes.length, 'node')}.` : ''
  return `\nUnder-replicated: ${pluralize(underReplicated.length, 'range')} with fewer than ${pluralize(factor, 'live replica')}.${advice}`
}

/** Advises only a command that changes nothing, because a recovery cannot be undone. */
function mergeAdvice(ranges: ClusterStatus['ranges']): string {
  const bordersMerge = (at: number) => ranges[at - 1]?.isMerging || ranges[at + 1]?.isMerging
  const leaderless = ranges.find(({ leader }, at) => leader === null && bordersMerge(at))
  if (leaderless !== undefined) return `The neighbour ${leaderless.id} has no leader: start its nodes.`
  const recovery = 'If there was a recovery, `holdfast recovery plan` shows whether it must be repeated.'
  return `If this lasts, check the network between the nodes. ${recovery}`
}

function mergesNote({ ranges }: ClusterStatus): string {
  const ids = ranges.filter(({ isMerging }) => isMerging).map(({ id }) => id)
  if (ids.length === 0) return ''
  const listed = ids.slice(0, MERGING_LISTED_MAX).join(', ') + (ids.length > MERGING_LISTED_MAX ? ', …' : '')
  const advice = mergeAdvice(ranges)
  return `\nMerging, and taking no writes: ${pluralize(ids.length, 'empty range')} (${listed}). ${advice}`
}

function transactionsNote({ nodes }: ClusterStatus): string {
  const all = nodes.flatMap(({ transactions }) => transactions ?? [])
  const conflicts = all.reduce((sum, each) => sum + each.conflicts, 0)
  const [lock] = all.flatMap(({ oldestLock }) => oldestLock ?? []).sort((a, b) => b.ageMs - a.ageMs)
  const note = `\nTransactions: ${pluralize(conflicts, 'conflict')} since the nodes started.`
  if (lock === undefined) return conflicts === 0 ? '' : note
  const home = lock.home === null ? '' : `, and waits for range ${lock.home}`
  return `${note} The oldest lock, in range ${lock.range}, is ${(lock.ageMs / 1_000).toFixed(1)} s old${home}.`
}

function clocksNote({ nodes }: ClusterStatus): string {
  return clockProblems(nodes)
    .map(({ title, advice }) => `\n${title}. ${advice}`)
    .join('')
}

/** The first lines of `holdfast status`: how much of the cluster is up, and advice if anything needs attention. */
export function statusSummary(status: ClusterStatus, placement: PlacementReport | null): string {
  const up = status.nodes.filter((node) => node.up).length
  const led = status.ranges.filter((range) => range.leader !== null).length
  const warning = status.nodes.some(({ security }) => security === 'insecure') ? INSECURE : ''
  const unlisted = lacksRanges(status) ? UNLISTED : ''
  const advice = unlisted || status.ranges.some(lacksMajority) ? unlisted + NO_MAJORITY : placementNote(placement)
  return `cluster ${status.cluster}: ${up} of ${status.nodes.length} nodes are up, ${led} of ${status.ranges.length} ranges have a leader${lostFilesNote(status)}${advice}${catchUpNote(status)}${replicationNote(status)}${localityNotes(status, placement)}${mergesNote(status)}${transactionsNote(status)}${clocksNote(status)}${warning}`
}
