import { describe, expect, test } from 'vitest'
import { Cluster } from '../cluster.js'
import { voters } from '../configuration.js'
import { testConfig } from '../node.js'
import { entries, index, term } from '../replica.js'

const { electionTicksMin, heartbeatTicks } = testConfig

/** Replicas whose logs have these terms and that start at the same time. */
function restartedCluster(logs: readonly (readonly number[])[], seed = 1): Cluster {
  const ids = logs.map((_, at) => at + 1)
  const cluster = new Cluster({ configuration: voters(...ids), seed, fresh: true })
  for (const [at, log] of logs.entries()) {
    const node = cluster.node(at + 1)
    node.crash()
    const hardState = { term: term(4), vote: null, commit: index(0) }
    node.disk.write({ hardState, restored: null, entries: entries(1, log) })
    node.start()
  }
  return cluster
}

const leadersOf = (cluster: Cluster): readonly number[] => cluster.leaders.map(({ id }) => id)

describe('6.4.1: no lease exists if it is certain that nobody leads', () => {
  test.each([1, 2, 3, 5])('%i restarted replicas elect a leader immediately', (size) => {
    for (let seed = 1; seed <= 20; seed += 1) {
      const cluster = restartedCluster(
        Array.from({ length: size }, () => [1, 4]),
        seed,
      )
      cluster.run(1)
      expect(cluster.leaders).toHaveLength(1)
      expect(cluster.leaders[0]!.raft.term).toBe(5)
    }
  })

  test('the leader is the replica with the latest log, which gets every vote', () => {
    for (const [logs, leader] of [
      [
        [
          [1, 4],
          [1, 1, 1],
          [1, 4, 4],
        ],
        3,
      ],
      [
        [
          [1, 4],
          [1, 1, 1],
          [1, 1, 1, 1],
        ],
        1,
      ],
    ] as const) {
      const cluster = restartedCluster(logs)
      cluster.run(1)
      expect(leadersOf(cluster)).toEqual([leader])
    }
  })

  test('replicas wait for an election timeout unless all of them have reported having no leader', () => {
    const cluster = restartedCluster([[4], [4], [4]])
    cluster.node(3).crash()
    cluster.run(electionTicksMin - 1)
    expect(cluster.leaders).toEqual([])
    cluster.run(3 * testConfig.electionTicksMax)
    expect(cluster.leaders).toHaveLength(1)
  })

  test('a leaderless replica that did not restart also counts', () => {
    const cluster = new Cluster({ configuration: voters(1, 2, 3), seed: 2 })
    cluster.elect(1)
    for (const id of [2, 3]) cluster.node(id).crash()
    // The leader steps down and asks for votes, without success.
    cluster.run(3 * testConfig.electionTicksMax)
    expect(cluster.node(1).raft.role).toBe('preCandidate')
    for (const id of [2, 3]) cluster.node(id).start()
    cluster.run(heartbeatTicks)
    expect(cluster.leaders).toHaveLength(1)
  })

  test('replicas report having no leader as soon as a peer connects', () => {
    const cluster = restartedCluster([[4], [4], [4]])
    cluster.run(1)
    // Drops all messages so far, as if there had been no connections.
    for (const node of cluster.nodes.values()) {
      node.crash()
      node.start()
      node.raft.tick()
      node.raft.takeReady()
    }
    for (const node of cluster.nodes.values()) {
      for (const { id } of cluster.nodes.values())
        if (id !== node.id) expect(node.raft.maybeResendVoteRequest(id)).toBe(true)
    }
    cluster.settle()
    expect(cluster.leaders).toHaveLength(1)
    expect(cluster.leaders[0]!.raft.maybeResendVoteRequest(cluster.node(1).id)).toBe(false)
  })

  test('restarted followers do not disrupt a live leader', () => {
    const cluster = new Cluster({ configuration: voters(1, 2, 3), seed: 3 })
    const leader = cluster.elect(1)
    for (const id of [2, 3]) {
      cluster.node(id).crash()
      cluster.node(id).start()
    }
    cluster.run(5 * testConfig.electionTicksMax)
    expect(leadersOf(cluster)).toEqual([1])
    expect(leader.raft.term).toBe(1)
  })
})
