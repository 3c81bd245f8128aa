// Drains a node only if it can then be stopped without costing any range its majority. The client checks this, because
// it can ask every node directly, whatever release the nodes run.
import { HoldfastError } from '../common/base/errors.js'
import type { NodeMembership } from '../common/base/placement.js'
import type { ClientCore, CoreCallOptions } from './core.js'
import {
  type ClusterStatus,
  isBeingReplaced,
  isMajority,
  type MemberReport,
  nodeState,
  type RangeReport,
} from './status.js'

/** A voter has this long to reach the commit index that its range had at first. Any shorter lag is ordinary. */
const LAG_MS_MAX = 2_000
const POLL_MS = 250
const LISTED_RANGES_MAX = 10

type Memberships = ReadonlyMap<number, NodeMembership>

/** What is known about the voters of a cluster. */
interface Observation {
  readonly status: ClusterStatus
  readonly memberships: Memberships
  /** The commit index of each range when it was first observed. */
  readonly commits: ReadonlyMap<number, number>
}

/** @throws HoldfastError FAILED_PRECONDITION if a range of the node has no majority of other voters that can be relied on. */
export async function drainIfSafe(core: ClientCore, node: number, call: CoreCallOptions): Promise<void> {
  const memberships = await readMemberships(core, call)
  const observation = await observeUntilSafe(core, { node, memberships }, call)
  const refusal = whyUnsafe(node, observation)
  if (refusal !== null) throw refusal
  await core.configure({ node: { id: node, membership: 'draining' } }, call)
  // Two concurrent drains may both have passed the check. At least the later one now sees the other.
  const lateRefusal = whyUnsafe(node, { ...observation, memberships: await readMemberships(core, call) })
  if (lateRefusal === null) return
  if (memberships.get(node) === 'active') await core.configure({ node: { id: node, membership: 'active' } }, call)
  throw lateRefusal
}

async function readMemberships(core: ClientCore, call: CoreCallOptions): Promise<Memberships> {
  const { report } = await core.placement({ dryRun: false, explain: null }, call)
  return new Map(report.nodes.map(({ id, membership }) => [id, membership]))
}

/** Polls the nodes until it is safe to stop `node`, or ordinary lag would have passed. Returns the last observation. */
async function observeUntilSafe(
  core: ClientCore,
  { node, memberships }: { node: number; memberships: Memberships },
  call: CoreCallOptions,
): Promise<Observation> {
  const { clock } = core
  const commits = new Map<number, number>()
  let untilMs: number | null = null
  for (;;) {
    const status = await core.status(call)
    // The time starts only now, because the first poll takes two seconds if a node does not answer.
    untilMs ??= clock.monotonicMs() + LAG_MS_MAX
    for (const { id, states } of status.ranges) {
      if (!commits.has(id)) commits.set(id, Math.max(0, ...states.map(({ commit }) => commit)))
    }
    const observation = { status, memberships, commits }
    if (whyUnsafe(node, observation) === null || clock.monotonicMs() >= untilMs) return observation
    await new Promise<void>((resolve) => clock.setTimer(POLL_MS, resolve))
  }
}

function whyUnsafe(node: number, observation: Observation): HoldfastError | null {
  const ranges: number[] = []
  const causes = new Set<string>()
  for (const range of observation.status.ranges) {
    const voters = range.members.filter(({ role }) => role !== 'learner')
    if (!voters.some((voter) => voter.node === node)) continue
    const others = voters.filter((voter) => voter.node !== node)
    const reliable = others.filter((voter) => whyUnreliable(voter, range, observation) === null)
    if (isMajority(reliable, voters)) continue
    ranges.push(range.id)
    const unreliable = others.filter((voter) => !reliable.includes(voter))
    for (const voter of unreliable) causes.add(`node ${voter.node} ${whyUnreliable(voter, range, observation)}`)
    if (unreliable.length === 0) causes.add('there are too few other voters')
  }
  if (ranges.length === 0) return null
  const problem = `without node ${node}, ${listRanges(ranges)} would have no majority: ${[...causes].join(', ')}`
  const isAnotherDrained = [...observation.memberships].some(([id, each]) => id !== node && each === 'draining')
  const cancel = isAnotherDrained ? ' If a drained node is back in service, run `holdfast node drain N --cancel`.' : ''
  const advice = `Do not stop the node until that is resolved.${cancel} To drain it anyway and accept an outage, use --force`
  return new HoldfastError('FAILED_PRECONDITION', `${problem}. ${advice} (in the SDK, force: true)`)
}

/** Completes the sentence "node 2 …", or returns null if the voter can help to commit writes. */
function whyUnreliable(voter: MemberReport, range: RangeReport, observation: Observation): string | null {
  const { node } = voter
  const { status, memberships, commits } = observation
  const report = status.nodes.find(({ id }) => id === node)
  if (!report?.up) return 'is down'
  if (nodeState(report) === 'files lost') return 'has lost data files'
  if (report.isDiskFull) return 'has a full disk'
  if (memberships.get(node) === 'draining') return 'is drained'
  const state = range.states.find((each) => each.node === node)
  if (!state?.hasState || isBeingReplaced(voter, range) || report.catchingUp?.includes(range.id))
    return 'is catching up'
  if (state.role === 'preCandidate' || state.role === 'candidate') return 'knows no leader'
  return state.commit < commits.get(range.id)! ? 'is far behind' : null
}

function listRanges(ids: readonly number[]): string {
  const listed = ids.toSorted((a, b) => a - b).slice(0, LISTED_RANGES_MAX)
  const more = ids.length > listed.length ? ` and ${ids.length - listed.length} more` : ''
  return `${ids.length === 1 ? 'range' : 'ranges'} ${listed.join(', ')}${more}`
}
