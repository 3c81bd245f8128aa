import { hasRoom, type Job, releasesOf, type Start } from './jobs.js'

/**
 * A central scheduler without latency. It starts a job whenever all its resources have room: first by priority, then for
 * the tenant that was served longest ago, and then by arrival. Returns the starts in the order of `jobs`.
 */
export function idealSchedule(jobs: readonly Job[]): Start[] {
  const starts: Start[] = []
  const waiting = new Set(jobs)
  const moments = new Set(jobs.map(({ arrivalMs }) => arrivalMs))
  const lastTurnOf = ({ priority, tenant }: Job) =>
    starts.findLastIndex(({ job }) => job.priority === priority && job.tenant === tenant)
  const byTurn = (a: Job, b: Job) =>
    a.priority - b.priority || lastTurnOf(a) - lastTurnOf(b) || a.arrivalMs - b.arrivalMs
  while (waiting.size > 0) {
    const nowMs = Math.min(...moments)
    const [job] = [...waiting].filter((each) => each.arrivalMs <= nowMs && hasRoom(each, starts, nowMs)).sort(byTurn)
    if (job === undefined) {
      moments.delete(nowMs)
      continue
    }
    const start = { job, startMs: nowMs, endMs: nowMs + job.durationMs }
    waiting.delete(job)
    starts.push(start)
    for (const moment of releasesOf(start)) moments.add(moment)
  }
  return jobs.map((job) => starts.find((start) => start.job === job)!)
}
