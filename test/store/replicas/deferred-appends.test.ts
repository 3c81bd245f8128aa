import { describe, expect, it } from 'vitest'
import type { LogIndex } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import { DeferredAppends } from '../../../src/store/replicas/writes/deferred-appends.js'

/** Leaders whose last entry is 5, and what is due in each of the next six rounds. */
function roundsOf(commits: readonly number[]) {
  const leaders = commits.map((commit) => ({ raft: { commit: commit as LogIndex, lastIndex: 5 as LogIndex } }))
  const deferrals = new DeferredAppends({ ...limits, promptDeferralsMax: 2 })
  for (const leader of leaders) deferrals.add(leader)
  const rounds = Array.from({ length: 6 }, () => deferrals.takeDue().map(({ raft }) => raft.commit))
  expect(deferrals.isEmpty).toBe(true)
  return rounds
}

describe('deferred appends', () => {
  it('are sent in the next round if few ranges have any', () => {
    expect(roundsOf([4, 5])).toEqual([[4, 5], [], [], [], [], []])
  })

  it('wait for the heartbeat if many ranges have some, unless a commit is overdue', () => {
    expect(roundsOf([5, 4, 5])).toEqual([[], [], [], [], [], [4]])
  })
})
