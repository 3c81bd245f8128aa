import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { schedulerTotals, withChildren } from './process-stats.js'

/** What one operation costs the client and all servers together. */
export interface Cost {
  readonly cpuUs: number
  readonly contextSwitches: number
  /** Null if `perf` is not installed, or may not trace system calls. */
  readonly systemCalls: number | null
}

const SYSTEM_CALL_EVENT = 'raw_syscalls:sys_enter'
const CALLS = 500

/** Calls `call` sequentially, and measures its mean cost in this process and in the servers. Linux only. */
export async function measureCost(
  call: (n: number) => PromiseLike<unknown>,
  serverPids: readonly number[],
): Promise<Cost> {
  const pids = [process.pid, ...withChildren(serverPids)]
  const run = async (): Promise<void> => {
    for (let n = 0; n < CALLS; n++) await call(n)
  }
  const before = schedulerTotals(pids)
  await run()
  const after = schedulerTotals(pids)
  // Tracing slows system calls down, so it gets a run of its own.
  const systemCalls = await countSystemCalls(pids, run)
  const perCall = (total: number): number => Math.round((10 * total) / CALLS) / 10
  return {
    cpuUs: Math.round((after.cpuUs - before.cpuUs) / CALLS),
    contextSwitches: perCall(after.contextSwitches - before.contextSwitches),
    systemCalls: systemCalls === null ? null : perCall(systemCalls),
  }
}

async function countSystemCalls(pids: readonly number[], run: () => Promise<void>): Promise<number | null> {
  if (spawnSync('perf', ['stat', '-e', SYSTEM_CALL_EVENT, 'true']).status !== 0) return null
  // perf counts while its command runs. This one says when it has started, and ends with its input.
  const command = ['sh', '-c', 'echo; cat']
  const perf = spawn('perf', ['stat', '-x,', '-e', SYSTEM_CALL_EVENT, '-p', pids.join(','), '--', ...command])
  let report = ''
  perf.stderr.setEncoding('utf8').on('data', (text: string) => {
    report += text
  })
  const closed = once(perf, 'close')
  await Promise.race([once(perf.stdout, 'data'), closed])
  await run()
  perf.stdin.end()
  await closed
  const count = new RegExp(`^(\\d+),,${SYSTEM_CALL_EVENT}`, 'm').exec(report)
  if (count === null) throw new Error(`perf did not count system calls: ${report}`)
  return Number(count[1])
}
