import { assert } from '../../../../src/common/base/assert.js'
import { testConfig } from '../node.js'
import { type Member, QuiescenceHarness } from './harness.js'

const { electionTicksMin, electionTicksMax } = testConfig
/** Enough for many elections with split votes. */
const SETTLED_TICKS = 20 * electionTicksMax

export interface Bounds {
  readonly size: number
  /** `depth` is the number of steps after each prefix, of which at most `faults` are faults. */
  readonly depth: number
  readonly faults: number
}

interface Step {
  readonly name: string
  /** Set for faults: by how much this fault alone may increase the term. */
  readonly terms?: number
  take(harness: QuiescenceHarness): void
}

const idle: Step = { name: 'idle', take: (harness) => harness.run(electionTicksMax + 2) }
const interval: Step = { name: 'interval', take: (harness) => harness.interval() }
const write: Step = { name: 'write', take: (harness) => harness.write() }
const heal: Step = { name: 'heal', take: (harness) => harness.heal() }
const timeout: Step = { name: 'timeout', take: (harness) => harness.run(electionTicksMin) }
/** The starting points: about to quiesce, quiescent, and unquiescing. */
const prefixes = [[interval], [idle], [idle, write]]

/**
 * A bounded model checker for quiescence. It runs every sequence of steps within the bounds, drops the undelivered
 * messages, and checks that the range converges. Raft state cannot be copied, so each sequence is replayed from the
 * start. Returns the number of sequences.
 */
export function explore({ size, depth, faults }: Bounds): number {
  const visit = (path: readonly Step[], left: number): number => {
    const harness = new QuiescenceHarness(size)
    const pastFaults = path.filter(isFault)
    let next: Step[]
    try {
      for (const step of path) step.take(harness)
      next =
        left === 0 ? [] : [...deliveries(harness), interval, timeout, write, ...(pastFaults.length > 0 ? [heal] : [])]
      if (left > 0 && pastFaults.length < faults) next.push(...faultsOf(harness))
      checkConvergence(harness, path)
    } catch (cause) {
      throw new Error(`${size} replicas: ${path.map(({ name }) => name).join(', ')}: ${cause}`, { cause })
    }
    return next.reduce((sum, step) => sum + visit([...path, step], left - 1), 1)
  }
  return prefixes.reduce((sum, prefix) => sum + visit(prefix, depth), 0)
}

const isFault = ({ terms }: Step) => terms !== undefined

function deliveries({ messages }: QuiescenceHarness): Step[] {
  return messages.map(({ type, from, to }, at) => ({
    name: `${type} ${from}>${to}`,
    take: (harness) => harness.deliver(at),
  }))
}

const nodeFaults: Record<string, (harness: QuiescenceHarness, member: Member) => void> = {
  kill: (harness, member) => harness.kill(member),
  stop(_, member) {
    member.process = 'stopped'
  },
  restart: (_, member) => member.reboot(),
  wipe(_, member) {
    member.reboot()
    member.crash()
  },
  'lose state'(harness, member) {
    member.isStateLost = true
    member.raft.setEligibility({ mayCampaign: false, needsSnapshot: true })
    harness.iterate(member)
  },
}

const linkFaults: Record<string, (harness: QuiescenceHarness, from: Member, to: Member) => void> = {
  cut: (harness, from, to) => harness.cut(from, to),
  disconnect: (harness, from, to) => harness.disconnect(from, to),
}

function* faultsOf({ liveMembers, leader }: QuiescenceHarness): Generator<Step> {
  for (const { id } of liveMembers) {
    const own = (harness: QuiescenceHarness) => harness.members[id - 1]!
    for (const [name, take] of Object.entries(nodeFaults)) {
      yield { name: `${name} ${id}`, terms: id === 1 ? 2 : 0, take: (harness) => take(harness, own(harness)) }
    }
    for (const { id: to } of liveMembers.filter((other) => other.id !== id)) {
      for (const [name, take] of Object.entries(linkFaults)) {
        yield { name: `${name} ${id}>${to}`, terms: 0, take: (w) => take(w, own(w), w.members[to - 1]!) }
      }
      if (id === leader?.id)
        yield { name: `transfer to ${to}`, terms: 2, take: (w) => own(w).raft.transferLeadership(to) }
    }
  }
}

function checkConvergence(harness: QuiescenceHarness, path: readonly Step[]): void {
  harness.messages = []
  checkLeaderElected(harness, 'while the faults last')
  harness.heal()
  checkLeaderElected(harness, 'after healing')
  if (harness.members.every(({ maybeRaft, isStateLost }) => maybeRaft !== null && !isStateLost)) {
    harness.write()
    harness.deliverAll()
    const isQuiescent = ({ raft }: Member) =>
      raft.isQuiescent && raft.leader === harness.leader?.id && raft.commit === harness.leader.raft.lastIndex
    assert(
      harness.run(SETTLED_TICKS, () => harness.members.every(isQuiescent)),
      'the range did not quiesce',
    )
  }
  // Skip the term check after an interval without deliveries, which is itself a fault, and where votes may split at
  // random.
  const faults = path.filter(isFault)
  if (faults.length > harness.members.length - 2 || path.slice(1).includes(interval)) return
  const extraTerms = Math.max(...harness.liveMembers.map(({ raft }) => raft.term)) - 1
  assert(extraTerms <= (faults[0]?.terms ?? 0), 'unnecessary elections', extraTerms)
}

/**
 * Checks that a connected majority elects a leader without any client request, and that the leader learns who needs a
 * snapshot.
 */
function checkLeaderElected(harness: QuiescenceHarness, when: string): void {
  const { liveMembers, members } = harness
  const reachableFrom = (one: Member) =>
    liveMembers.filter((other) => harness.isOpen(one, other) && harness.isOpen(other, one))
  const mayLead = (one: Member) => !one.isStateLost && 2 * reachableFrom(one).length > members.length
  const follows = (leader: Member, { raft, isStateLost }: Member) =>
    raft.leader === leader.id && raft.commit === leader.raft.lastIndex && !(isStateLost && leader.raft.isQuiescent)
  const leads = (one: Member) => mayLead(one) && reachableFrom(one).every((other) => follows(one, other))
  harness.run(electionTicksMax + electionTicksMin)
  if (liveMembers.some(mayLead))
    assert(
      harness.run(SETTLED_TICKS, () => liveMembers.some(leads)),
      `no leader ${when}`,
    )
}
