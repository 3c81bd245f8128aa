/**
 * A driver is a process that hosts one system's workflows and calls them. Each system needs its own, because a library
 * that uses AsyncLocalStorage slows down all promises of its process.
 */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Scope } from '../../../jepsen-like-tests/runner/command.js'
import { cpuSecondsWithChildren } from '../process-stats.js'
import { type Sample, type SampleOptions, takeSample } from '../rounds.js'

type Request = { readonly serverPids: readonly number[] } & (
  | { readonly type: 'sample'; readonly program: string; readonly options: SampleOptions }
  | { readonly type: 'call'; readonly program: string; readonly input: number }
  | { readonly type: 'deleteRuns' }
)

export type CpuTime = Pick<Sample, 'clientCpuUs' | 'serverCpuUs'>

/** Makes the runs of the program `inline` expire. Returns a function that counts those that are left. */
type ExpireRuns = () => Promise<() => Promise<number>>

export interface Driver {
  readonly pid: number
  /** Measures a program that runs three steps. */
  sample(program: string, options: SampleOptions): Promise<Sample>
  /** Runs a program once. */
  call(program: string, input: number): Promise<number>
  /** Has retention delete all runs of the program `inline`, and returns the CPU time for each. */
  deleteRuns(): Promise<CpuTime>
}

const STEPS = 3
const POLL_MS = 250

export async function startDriver(
  { system, args, serverPids }: { system: 'holdfast' | 'dbos'; args: readonly string[]; serverPids: readonly number[] },
  scope: Scope,
): Promise<Driver> {
  const child = fork(new URL(`./${system}-main.js`, import.meta.url), args, { execArgv: ['--no-deprecation'] })
  scope.defer(`the driver of ${system}`, () => child.kill('SIGKILL'))
  const exited = new AbortController()
  child.once('exit', (code) => exited.abort(new Error(`the driver of ${system} has exited with ${code}`)))
  const nextReply = async () => (await once(child, 'message', { signal: exited.signal }))[0]
  const ask = (request: Request) => {
    child.send(request)
    return nextReply()
  }
  await nextReply()
  return {
    pid: child.pid!,
    sample: (program, options) => ask({ type: 'sample', program, options, serverPids }),
    call: (program, input) => ask({ type: 'call', program, input, serverPids }),
    deleteRuns: () => ask({ type: 'deleteRuns', serverPids }),
  }
}

/** Answers the requests of the parent process. The input of each program is its number of steps. */
export function serveDriver(
  programs: Readonly<Record<string, (steps: number) => Promise<number>>>,
  expireRuns?: ExpireRuns,
): void {
  const answer = (request: Request): Promise<Sample | CpuTime | number> => {
    if (request.type === 'deleteRuns') return measureDeletion(expireRuns!, request.serverPids)
    const program = programs[request.program]!
    if (request.type === 'call') return program(request.input)
    const call = async () => {
      const result = await program(STEPS)
      if (result !== STEPS) throw new Error(`expected ${request.program} to return ${STEPS}, got ${result}`)
    }
    return takeSample({ call, serverPids: request.serverPids }, request.options)
  }
  process.on('disconnect', () => process.exit())
  // A failure is an unhandled rejection, which ends this process and with it the benchmark.
  process.on('message', (request: Request) => void answer(request).then((reply) => process.send!(reply)))
  process.send!('ready')
}

/** Retention begins at a time of its own. The measurement starts at the last moment at which all runs were there. */
async function measureDeletion(expireRuns: ExpireRuns, serverPids: readonly number[]): Promise<CpuTime> {
  const readCpu = () => {
    const { user, system } = process.cpuUsage()
    return { clientUs: user + system, serverUs: 1e6 * cpuSecondsWithChildren(serverPids) }
  }
  const countRuns = await expireRuns()
  const runs = await countRuns()
  let before = readCpu()
  for (let left = runs; left > 0;) {
    await sleep(POLL_MS)
    const now = readCpu()
    left = await countRuns()
    if (left === runs) before = now
  }
  const after = readCpu()
  return {
    clientCpuUs: (after.clientUs - before.clientUs) / runs,
    serverCpuUs: (after.serverUs - before.serverUs) / runs,
  }
}
