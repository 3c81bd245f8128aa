/**
 * Compares an observed schedule with the ideal scheduler. Two schedules drift apart after any small difference. So most
 * checks ask what the ideal would do in the state that Holdfast was really in, and the others have wide margins.
 */
import { hasRoom, type Job, needs, releasesOf, type Start, usageOf } from './jobs.js'
import type { Setup } from './setups.js'

export interface ObservedStart extends Start {
  readonly host: number
}

export interface Observation {
  readonly starts: readonly ObservedStart[]
  /** The observation ends at three times the length of the ideal's schedule, plus a minute. */
  readonly horizonMs: number
}

export interface Finding {
  readonly check: keyof typeof JOB_CHECKS | 'renamed'
  readonly text: string
}

interface Case extends Observation {
  readonly setup: Setup
  readonly job: Job
  /** The horizon, if the job has not started. */
  readonly startMs: number
  /** In ascending order, the moments at which anything arrives, starts or is released. */
  readonly moments: readonly number[]
}

const NEEDLESS_WAIT_MS_MAX = 5_000
/** A shorter stretch in which a job could have started is the latency of messages. */
const LATENCY_MS_MAX = 300
const OVERTAKERS_MAX = 4
const JOBS_OF_OTHER_TENANT_MAX = 8

/** Each check returns what is wrong with one job, or null. */
const JOB_CHECKS = {
  exceeded({ setup, job, starts }: Case) {
    const [own, again] = starts.filter((start) => start.job === job)
    if (own === undefined) return null
    if (again !== undefined) return 'has run twice'
    const over = job.resources.find((resource) => usageOf(resource, starts, own.startMs) > resource.count)
    if (over !== undefined) return `has exceeded ${over.id}`
    const onHost = starts.filter(({ host }) => host === own.host)
    const slots = job.resources.at(-1)!
    return usageOf(slots, onHost, own.startMs) > slots.count / setup.hosts ? 'has exceeded the slots of its host' : null
  },
  starved({ job, starts }: Case) {
    return starts.some((start) => start.job === job) ? null : 'has never begun'
  },
  idle(observed: Case) {
    const waitMs = needlessWaitMs(observed)
    return waitMs > NEEDLESS_WAIT_MS_MAX ? `has waited ${Math.round(waitMs)} ms while all its limits had room` : null
  },
  late(observed: Case) {
    const { setup, job, startMs } = observed
    const idealWaitMs = setup.ideal[setup.jobs.indexOf(job)]!.startMs - job.arrivalMs
    const waitMs = startMs - job.arrivalMs
    const allowedMs = NEEDLESS_WAIT_MS_MAX + longestHoldMs(setup) + waitForMoreUrgentMs(observed)
    const isLate = idealWaitMs < 100 && waitMs > allowedMs
    return isLate ? `has waited ${Math.round(waitMs)} ms, but not at all in the ideal` : null
  },
  overtaken(observed: Case) {
    const { length } = placeTakersOf(observed).filter(({ job }) => job.priority > observed.job.priority)
    return length > OVERTAKERS_MAX ? `was overtaken by ${length} less urgent jobs` : null
  },
  unfair(observed: Case) {
    const { job, starts, startMs } = observed
    const peers = (list: readonly Start[]) => list.filter((start) => start.job.priority === job.priority)
    const earlier = peers(starts).filter((start) => start.job.tenant === job.tenant && start.startMs < startMs)
    const lastTurnMs = Math.max(0, ...earlier.map((start) => start.startMs))
    const tenants = peers(placeTakersOf(observed))
      .filter((start) => start.startMs > lastTurnMs)
      .map((start) => start.job.tenant)
    const most = Math.max(0, ...tenants.map((tenant) => tenants.filter((each) => each === tenant).length))
    return most > JOBS_OF_OTHER_TENANT_MAX ? `was passed by ${most} jobs of one other tenant` : null
  },
}

export function checkSchedule(setup: Setup, observation: Observation): Finding[] {
  const { starts, horizonMs } = observation
  const changes = starts.flatMap((start) => [start.startMs, ...releasesOf(start)])
  const moments = [...new Set([horizonMs, ...setup.jobs.map(({ arrivalMs }) => arrivalMs), ...changes])]
  moments.sort((a, b) => a - b)
  return setup.jobs.flatMap((job) => {
    const observed = { ...observation, setup, job, moments, startMs: startMsOf(job, observation) }
    return Object.entries(JOB_CHECKS).flatMap(([check, problemOf]) => {
      const problem = problemOf(observed)
      return problem === null ? [] : { check: check as Finding['check'], text: `${describeJob(job)} ${problem}` }
    })
  })
}

/** The names of limits decide the order in which they are acquired. That should not change how long a batch waits. */
export function checkRenaming(setup: Setup, original: Observation, renamed: Observation): Finding[] {
  return setup.batches.flatMap((_, batch): Finding[] => {
    const jobs = setup.jobs.filter((job) => job.batch === batch)
    const [a, b] = [meanWaitMs(jobs, original), meanWaitMs(jobs, renamed)]
    if (Math.abs(a - b) <= NEEDLESS_WAIT_MS_MAX + longestHoldMs(setup) + Math.max(a, b) / 4) return []
    return [
      { check: 'renamed', text: `batch ${batch} waits ${Math.round(a)} ms, or ${Math.round(b)} under other names` },
    ]
  })
}

/** Adds up the stretches of time in which a job was waiting although it could have started. */
function needlessWaitMs({ job, starts, startMs, moments }: Case): number {
  const stretches: { fromMs: number; toMs: number }[] = []
  for (const [at, fromMs] of moments.entries()) {
    if (fromMs < job.arrivalMs || fromMs >= startMs || !hasRoom(job, starts, fromMs)) continue
    const toMs = moments[at + 1]!
    const last = stretches.at(-1)
    if (last?.toMs === fromMs) last.toMs = toMs
    else stretches.push({ fromMs, toMs })
  }
  const lengthsMs = stretches.map(({ fromMs, toMs }) => toMs - fromMs)
  return lengthsMs.filter((ms) => ms > LATENCY_MS_MAX).reduce((sum, ms) => sum + ms, 0)
}

/**
 * Adds up the time in which a job had no room, because of more urgent jobs that began after it had arrived. A few
 * milliseconds of latency can keep a job in the queue until those arrive, and then they rightly go first.
 */
function waitForMoreUrgentMs({ job, starts, startMs, moments }: Case): number {
  const moreUrgent = starts.filter((start) => start.job.priority < job.priority && start.startMs > job.arrivalMs)
  let totalMs = 0
  for (const [at, fromMs] of moments.entries()) {
    if (fromMs < startMs && !hasRoom(job, moreUrgent, fromMs)) totalMs += moments[at + 1]! - fromMs
  }
  return totalMs
}

/** Returns the starts that have taken a place which the waiting job could have had. */
function placeTakersOf({ job, starts, startMs }: Case): Start[] {
  const contended = job.resources.filter(({ count }) => count < 100)
  return starts.filter((start) => {
    const isMeanwhile = start.startMs > job.arrivalMs + 500 && start.startMs < startMs - 100
    if (!isMeanwhile || !contended.some((resource) => needs(start.job, resource))) return false
    const others = starts.filter((each) => each !== start)
    return hasRoom(job, others, start.startMs)
  })
}

function startMsOf(job: Job, { starts, horizonMs }: Observation): number {
  return starts.find((start) => start.job === job)?.startMs ?? horizonMs
}

function meanWaitMs(jobs: readonly Job[], observation: Observation): number {
  return jobs.reduce((sum, job) => sum + startMsOf(job, observation) - job.arrivalMs, 0) / jobs.length
}

function longestHoldMs({ types, limits }: Setup): number {
  return Math.max(...types.map(({ durationMs }) => durationMs), ...limits.map(({ rule }) => rule.perMs ?? 0))
}

function describeJob({ type, tenant, priority, arrivalMs }: Job): string {
  return `the job of type ${type}, tenant ${tenant} and priority ${priority} that arrived at ${arrivalMs} ms`
}
