import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { ProcessCluster } from '../../../jepsen-like-tests/cluster/processes.js'
import type { CaseName, Measurement } from './memory-costs-main.js'

const MAIN = fileURLToPath(new URL('./memory-costs-main.js', import.meta.url))
/** Compiled code is on the heap too, so it must neither grow nor shrink between two measurements. */
const FLAGS = ['--expose-gc', '--no-opt', '--no-maglev', '--no-sparkplug', '--no-flush-bytecode']
/** The estimates are for objects, which take three times as much as a string of the same encoded size. */
const OVERESTIMATE_MAX = 4
let cluster: ProcessCluster

beforeAll(async () => {
  cluster = await ProcessCluster.start({ nodes: 1 })
})
afterAll(() => cluster.stop())

it.each<CaseName>([
  'a small entity',
  'an entity of 10 KB',
  'a decoded entity',
  'an entity with 10 timers',
  'an alarm',
  'a sender of one message',
  'a sender of 20 messages',
  'a sleeping run',
  'a sleeping run of 30 KB',
  'a suspended function',
  'a function with a running step',
  'a function with 5 running steps',
  'a function of 30 KB with a running step',
  'a queued task',
  'a queued task with its own fairness key',
  'a running task',
  'a running task and its run',
  'a waiting call',
  'a waiting query',
])('a host charges at least the memory that %s takes', { timeout: 120_000 }, async (name) => {
  const { stdout } = await promisify(execFile)(process.execPath, [...FLAGS, MAIN, cluster.endpoints[0]!, name])
  const { chargedBytes, measuredBytes } = JSON.parse(stdout) as Measurement
  expect(measuredBytes).toBeLessThanOrEqual(chargedBytes)
  expect(measuredBytes).toBeGreaterThan(chargedBytes / OVERESTIMATE_MAX)
})
