import { describe, expect, it } from 'vitest'
import type { LogIndex, Term, Version } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import type { Command } from '../../../src/store/kv/types.js'
import { failed, failure, type ProposalResult } from '../../../src/store/replicas/base/replies.js'
import { type Proposal, Proposals } from '../../../src/store/replicas/replica/proposals.js'
import { v } from './requests.js'

const NOW = { above: v(0), now: v(0), monotonicMs: 1_000 }
const at = (index: number, term: number) => ({ index: index as LogIndex, term: term as Term })

class ProposalRecorder {
  readonly settled: ProposalResult[] = []
  readonly versions: Version[] = []

  proposal(options: Partial<Proposal> = {}): Proposal {
    return {
      bytes: 100,
      seen: v(0),
      expiresAt: Number.POSITIVE_INFINITY,
      endsEntry: false,
      make: (version): Command => {
        this.versions.push(version)
        return { kind: 'expiryThreshold', version, threshold: v(0) }
      },
      settle: (settled) => this.settled.push(settled),
      ...options,
    }
  }

  get codes(): string[] {
    return this.settled.map((settled) => (settled.kind === 'failed' ? settled.error.code : settled.kind))
  }
}

function offered(count: number, options: Partial<Proposal> = {}) {
  const [proposals, recorder] = [new Proposals(limits), new ProposalRecorder()]
  for (let left = count; left > 0; left--) expect(proposals.offer(recorder.proposal(options))).toBe(true)
  return { proposals, recorder }
}

describe('an entry', () => {
  it('contains all waiting commands', () => {
    const { proposals } = offered(17)
    expect(proposals.takeEntry(NOW)?.commands).toHaveLength(17)
    expect(proposals.waiting).toBe(0)
    expect(proposals.takeEntry(NOW)).toBeNull()
  })

  it('is limited in commands, and the rest is in the next ones', () => {
    const { proposals } = offered(limits.entryCommandsMax + 5)
    expect(proposals.takeEntry(NOW)?.commands).toHaveLength(limits.entryCommandsMax)
    expect(proposals.takeEntry(NOW)?.commands).toHaveLength(5)
  })

  it('is limited in bytes, and a larger command is sent alone', () => {
    const half = limits.entryBytesTarget / 2
    const { proposals, recorder } = offered(3, { bytes: half })
    proposals.offer(recorder.proposal({ bytes: 3 * limits.entryBytesTarget }))
    proposals.offer(recorder.proposal())
    const sizes = []
    for (let entry = proposals.takeEntry(NOW); entry !== null; entry = proposals.takeEntry(NOW)) sizes.push(entry.bytes)
    expect(sizes).toEqual([2 * half, half, 3 * limits.entryBytesTarget, 100])
  })

  it('ends with a split', () => {
    const { proposals, recorder } = offered(2)
    proposals.offer(recorder.proposal({ endsEntry: true }))
    proposals.offer(recorder.proposal())
    expect(proposals.takeEntry(NOW)?.commands).toHaveLength(3)
    expect(proposals.takeEntry(NOW)?.commands).toHaveLength(1)
  })

  it('gives each command its own version: higher than the log and what its client saw, not lower than log time', () => {
    const { proposals, recorder } = offered(2)
    proposals.offer(recorder.proposal({ seen: v(500) }))
    proposals.offer(recorder.proposal())
    proposals.takeEntry({ ...NOW, above: v(100), now: v(50) })
    expect(recorder.versions).toEqual([101, 102, 501, 502])
    proposals.offer(recorder.proposal())
    proposals.takeEntry({ ...NOW, above: v(502), now: v(9_000) })
    expect(recorder.versions.at(-1)).toBe(9_000)
  })

  it('omits expired commands, which fail with DEADLINE_EXCEEDED and free their capacity', () => {
    const { proposals, recorder } = offered(1, { expiresAt: 1_000, bytes: limits.rangeProposalBytesMax })
    expect(proposals.takeEntry(NOW)).toBeNull()
    expect(recorder.codes).toEqual(['DEADLINE_EXCEEDED'])
    expect(recorder.versions).toEqual([])
    expect(proposals.offer(recorder.proposal({ bytes: limits.rangeProposalBytesMax }))).toBe(true)
  })
})

describe('waiting and in-flight proposals', () => {
  it('have a common limit in bytes, until they are applied', () => {
    const { proposals, recorder } = offered(16, { bytes: limits.rangeProposalBytesMax / 16 })
    expect(proposals.offer(recorder.proposal())).toBe(false)
    const entry = proposals.takeEntry(NOW)!
    proposals.proposed(at(5, 1).index, { ...entry, term: 1 as Term })
    expect(proposals.offer(recorder.proposal())).toBe(false)
    expect(proposals.takeApplied(at(5, 1))?.proposals).toHaveLength(entry.proposals.length)
    expect(proposals.offer(recorder.proposal())).toBe(true)
  })

  it('are certainly not applied if another entry was applied at their index', () => {
    const { proposals, recorder } = offered(2)
    proposals.proposed(at(5, 1).index, { ...proposals.takeEntry(NOW)!, term: 1 as Term })
    expect(proposals.commandsAt(at(5, 2))).toBeNull()
    expect(proposals.takeApplied(at(5, 2))).toBeNull()
    expect(recorder.codes).toEqual(['NOT_LEADER', 'NOT_LEADER'])
    expect(proposals.inFlight).toBe(0)
  })

  it('fail with NOT_LEADER and OUTCOME_UNKNOWN respectively when leadership is lost, and free their capacity', () => {
    const { proposals, recorder } = offered(1, { bytes: limits.rangeProposalBytesMax / 2 })
    proposals.proposed(at(5, 1).index, { ...proposals.takeEntry(NOW)!, term: 1 as Term })
    const waiting = new ProposalRecorder()
    proposals.offer(waiting.proposal({ bytes: limits.rangeProposalBytesMax / 2 }))
    proposals.onLeadershipLost(failed(failure('NOT_LEADER', '')), failed(failure('OUTCOME_UNKNOWN', '')))
    expect(waiting.codes).toEqual(['NOT_LEADER'])
    expect(recorder.codes).toEqual(['OUTCOME_UNKNOWN'])
    expect([proposals.waiting, proposals.inFlight]).toEqual([0, 0])
    expect(proposals.offer(waiting.proposal({ bytes: limits.rangeProposalBytesMax }))).toBe(true)
    expect(proposals.takeApplied(at(5, 1))).toBeNull()
  })

  it('are kept if a callback offers them while leadership is being lost', () => {
    const proposals = new Proposals(limits)
    const again = new ProposalRecorder()
    const recorder = new ProposalRecorder().proposal({ settle: () => proposals.offer(again.proposal()) })
    proposals.offer(recorder)
    proposals.onLeadershipLost(failed(failure('NOT_LEADER', '')), failed(failure('OUTCOME_UNKNOWN', '')))
    expect(proposals.waiting).toBe(1)
    expect(again.codes).toEqual([])
    expect(proposals.takeEntry(NOW)?.commands).toHaveLength(1)
  })
})
