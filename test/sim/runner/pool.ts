import { type ChildProcess, fork } from 'node:child_process'
import type { Job, Outcome } from './jobs.js'

const WORKER = new URL('./worker.js', import.meta.url)
/** A run creates many short-lived objects: with fewer collections it takes a twentieth less time. */
const ROOM_FOR_YOUNG = '--max-semi-space-size=32'
/** A hundred times longer than any seed takes: a run that exceeds it would never end. */
const ENDLESS_MS = 600_000

export interface PoolOptions<J, O> {
  /** What the processes run: it answers each job with its outcome. Default: the simulation of the store. */
  readonly program?: URL
  /** Number of processes. Each runs many seeds, for which optimisation pays off. */
  readonly processes: number
  readonly jobs: Iterator<J>
  /** Called for each finished job, in the order in which they end. */
  ended(outcome: O): void
}

/** Runs all jobs. Rejects with the seed if a process crashes or a job never ends. */
export async function runJobs<J extends Pick<Job, 'seed'> = Job, O = Outcome>(
  options: PoolOptions<J, O>,
): Promise<void> {
  await Promise.all(Array.from({ length: options.processes }, () => work(options)))
}

async function work<J extends Pick<Job, 'seed'>, O>({
  program = WORKER,
  jobs,
  ended,
}: PoolOptions<J, O>): Promise<void> {
  let worker: ChildProcess | null = null
  try {
    for (let next = jobs.next(); next.done !== true; next = jobs.next()) {
      worker ??= fork(program, { execArgv: [ROOM_FOR_YOUNG] })
      ended(await outcomeOf<O>(worker, next.value))
    }
  } finally {
    worker?.kill('SIGKILL')
  }
}

function outcomeOf<O>(worker: ChildProcess, job: Pick<Job, 'seed'>): Promise<O> {
  return new Promise((resolve, reject) => {
    const died = (code: number | null, signal: string | null) =>
      end(() => reject(new Error(`the process that ran seed ${job.seed} ended with ${signal ?? code}`)))
    const answered = (outcome: O) => end(() => resolve(outcome))
    const endless = () => end(() => reject(new Error(`seed ${job.seed} does not end`)))
    const timer = setTimeout(endless, ENDLESS_MS)
    const end = (settle: () => void) => {
      clearTimeout(timer)
      worker.off('exit', died).off('message', answered)
      settle()
    }
    worker.on('exit', died).on('message', answered)
    worker.send(job)
  })
}
