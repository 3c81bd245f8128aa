import { type ChildProcess, fork } from 'node:child_process'
import type { SimJob, SimOutcome } from './jobs.js'

const WORKER = new URL('./worker.js', import.meta.url)
/** A run allocates many short-lived objects, so a larger young generation makes it about 5 % faster. */
const LARGE_YOUNG_GENERATION = '--max-semi-space-size=32'
/** About a hundred times longer than any seed takes, so a job that exceeds it has hung. */
const JOB_TIMEOUT_MS = 600_000

export interface PoolOptions<J, O> {
  /** The worker script, which replies to each job message with an outcome. Defaults to the store simulation. */
  readonly program?: URL
  /** The number of worker processes. Each is reused for many jobs, so that JIT compilation pays off. */
  readonly processes: number
  readonly jobs: Iterator<J>
  /** Called for each job, in order of completion. */
  onOutcome(outcome: O): void
}

/** Runs all jobs on a pool of worker processes. Rejects, naming the seed, if a worker crashes or a job hangs. */
export async function runJobs<J extends Pick<SimJob, 'seed'> = SimJob, O = SimOutcome>(
  options: PoolOptions<J, O>,
): Promise<void> {
  await Promise.all(Array.from({ length: options.processes }, () => runWorker(options)))
}

async function runWorker<J extends Pick<SimJob, 'seed'>, O>({
  program = WORKER,
  jobs,
  onOutcome,
}: PoolOptions<J, O>): Promise<void> {
  let worker: ChildProcess | null = null
  try {
    for (let next = jobs.next(); next.done !== true; next = jobs.next()) {
      worker ??= fork(program, { execArgv: [LARGE_YOUNG_GENERATION] })
      onOutcome(await runOnWorker<O>(worker, next.value))
    }
  } finally {
    worker?.kill('SIGKILL')
  }
}

function runOnWorker<O>(worker: ChildProcess, job: Pick<SimJob, 'seed'>): Promise<O> {
  return new Promise((resolve, reject) => {
    const onExit = (code: number | null, signal: string | null) =>
      finish(() => reject(new Error(`the worker that ran seed ${job.seed} exited with ${signal ?? code}`)))
    const onMessage = (outcome: O) => finish(() => resolve(outcome))
    const onTimeout = () =>
      finish(() => reject(new Error(`seed ${job.seed} did not finish within ${JOB_TIMEOUT_MS} ms`)))
    const timer = setTimeout(onTimeout, JOB_TIMEOUT_MS)
    const finish = (settle: () => void) => {
      clearTimeout(timer)
      worker.off('exit', onExit).off('message', onMessage)
      settle()
    }
    worker.on('exit', onExit).on('message', onMessage)
    worker.send(job)
  })
}
