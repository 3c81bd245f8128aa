/**
 * A driver is a process that hosts one system's workflows and calls them. Each system needs its own, because a library
 * that uses AsyncLocalStorage slows down all promises of its process.
 */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import type { Scope } from '../../../jepsen-like-tests/runner/command.js'
import { type RoundOptions, type Sample, takeSample } from '../rounds.js'

type Request = { readonly program: string } & (
  | { readonly type: 'sample'; readonly options: RoundOptions; readonly serverPids: readonly number[] }
  | { readonly type: 'call'; readonly input: number }
)

export interface Driver {
  /** Measures a program that runs three steps. */
  sample(program: string, options: RoundOptions): Promise<Sample>
  /** Runs a program once. */
  call(program: string, input: number): Promise<number>
}

const STEPS = 3

export async function startDriver(
  { system, args, serverPids }: { system: 'holdfast' | 'dbos'; args: string[]; serverPids: readonly number[] },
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
    sample: (program, options) => ask({ type: 'sample', program, options, serverPids }),
    call: (program, input) => ask({ type: 'call', program, input }),
  }
}

/** Answers the requests of the parent process. The input of each program is its number of steps. */
export function serveDriver(programs: Readonly<Record<string, (steps: number) => Promise<number>>>): void {
  const answer = (request: Request): Promise<Sample | number> => {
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
