import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { HoldfastError } from '../../src/client/index.js'
import { parseHistory } from '../../test/histories/history-file.js'
import { WAIT } from '../../test/support/wait.js'
import type { NodeProcess } from '../cluster/processes.js'
import type { ActiveFault, Nemesis } from '../nemeses/types.js'
import { ProxyNetwork } from '../network/proxies.js'
import { findNemeses, findWorkloads } from '../runner/choices.js'
import { Scope } from '../runner/command.js'
import { summaryTable } from '../runner/report.js'
import { runJepsen } from '../runner/run.js'
import type { RunOptions } from '../runner/types.js'
import type { Workload } from '../workloads/types.js'

const THRESHOLDS = { faultSeconds: 6, ok: 800, keys: 6, okPerKey: 30, readRatio: 0.4, unknownRatio: 0, secondsMax: 60 }

let out = ''
let scope = new Scope()
beforeEach(async () => {
  out = await mkdtemp(join(tmpdir(), 'holdfast-jepsen-'))
})
afterEach(async () => {
  await scope.close()
  scope = new Scope()
  await rm(out, { recursive: true, force: true })
})

function options(nemeses: readonly Nemesis[]): RunOptions {
  return {
    name: 'a run for this test',
    workloads: findWorkloads('register'),
    nemeses,
    seed: 1,
    nodes: 3,
    out,
    thresholds: { ...THRESHOLDS, faultSeconds: 1, ok: 1, keys: 1, okPerKey: 1, secondsMax: 20 },
    createNetwork: (networkOptions) => ProxyNetwork.create(networkOptions),
  }
}

function nemesis(name: string, inject: Nemesis['inject']): Nemesis {
  return { name, about: '', family: 'processes', whyUnsupported: async () => null, inject }
}

it('registers stay linearizable and a set complete while processes are killed and paused and a leader is cut off', async () => {
  const nemeses = findNemeses('kill-one,kill-all,pause-leader,partition-leader')
  const result = await runJepsen(
    { ...options(nemeses), workloads: findWorkloads('register,set'), thresholds: THRESHOLDS },
    scope,
  )
  expect(result.violations).toEqual([])
  // The saved history must be the recorded one.
  const history = parseHistory(await readFile(join(out, 'history.jsonl'), 'utf8'))
  expect(history.length).toBe(result.history.operations.length)
  const faults = (await readFile(join(out, 'faults.jsonl'), 'utf8')).trimEnd().split('\n')
  expect(faults.length).toBe(result.scheduler.faults.length)
  expect((await readdir(out)).sort()).toEqual([
    'faults.jsonl',
    'history.jsonl',
    'node-1.log',
    'node-2.log',
    'node-3.log',
    'summary.json',
    'timeline.html',
    'transactions.jsonl',
  ])
})

const PASSED_OVER = 'reports a crashed node, an INTERNAL error seen by a nemesis, and a nemesis that never takes effect'

it(PASSED_OVER, async () => {
  let isDone = false
  const crash = nemesis('crash', async ({ cluster, onCallError }): Promise<ActiveFault | null> => {
    if (isDone) return null
    isDone = true
    onCallError(new HoldfastError('INTERNAL', 'broken invariant', { mayHaveBeenApplied: false }))
    const [node] = cluster.nodes as [NodeProcess]
    process.kill(node.pid, 'SIGABRT')
    await expect.poll(() => node.isUp).toBe(false)
    node.start()
    return { description: 'crashed', heal: async () => {} }
  })
  const result = await runJepsen(options([crash, nemesis('never', async () => null)]), scope)
  expect(result.verdict).toBe('violated')
  expect(result.violations.map(({ description }) => description)).toEqual([
    'a nemesis call failed with INTERNAL: broken invariant',
    'node 1 exited unexpectedly: SIGABRT; see its log',
  ])
  expect(result.undecided).toContain('after 20 s: never never took effect')
  expect(summaryTable([result])).toContain('a run for this test is undecided: after 20 s: never never took effect')
})

it('restarts a node that a fault makes exit during the final reads, without reporting a violation', async () => {
  let victim: NodeProcess | null = null
  const late = nemesis('late', async ({ cluster }): Promise<ActiveFault> => {
    victim = cluster.nodes[0]!
    return { description: 'late', mayExit: { nodes: [victim], pattern: /^SIGABRT$/ }, heal: async () => {} }
  })
  const [register] = findWorkloads('register') as [Workload]
  const crashingWorkload: Workload = {
    ...register,
    start: async (context) => {
      const running = await register.start(context)
      return {
        stop: () => running.stop(),
        check: async (db) => {
          process.kill(victim!.pid, 'SIGABRT')
          await expect.poll(() => victim!.isUp).toBe(false)
          return running.check(db)
        },
      }
    },
  }
  const result = await runJepsen({ ...options([late]), workloads: [crashingWorkload] }, scope)
  expect(result.violations).toEqual([])
})

it('a failed run still saves its history', async () => {
  const nemeses = [
    nemesis('first', async () => ({ description: 'first', heal: async () => {} })),
    nemesis('fails', async ({ db, onCallError }) => {
      await vi.waitFor(() => db.put('register/here', '1'), WAIT)
      onCallError(new HoldfastError('INTERNAL', 'broken invariant', { mayHaveBeenApplied: false }))
      throw new Error('nemesis failed')
    }),
  ]
  await expect(runJepsen(options(nemeses), scope)).rejects.toThrow(/nemesis failed\n.*\n.*broken invariant/)
  expect(parseHistory(await readFile(join(out, 'history.jsonl'), 'utf8')).length).toBeGreaterThan(0)
  await readFile(join(out, 'faults.jsonl'), 'utf8')
})
