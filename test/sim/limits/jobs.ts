/** Jobs and the resources that they use, in terms that know nothing of Holdfast. */
import type { Priority } from '../../../src/app/index.js'

/** At most `count` jobs run at once or, with `perMs`, start in any period of that length. */
export interface Rule {
  readonly count: number
  readonly perMs?: number
}

export interface Resource extends Rule {
  readonly id: string
}

export interface Job {
  readonly batch: number
  readonly type: number
  readonly tenant: number
  readonly priority: Priority
  readonly arrivalMs: number
  readonly durationMs: number
  readonly resources: readonly Resource[]
}

export interface Start {
  readonly job: Job
  readonly startMs: number
  readonly endMs: number
}

export function needs({ resources }: Job, { id }: Resource): boolean {
  return resources.some((each) => each.id === id)
}

/** Counts the started jobs that use a resource at a moment. */
export function usageOf(resource: Resource, starts: readonly Start[], atMs: number): number {
  const isUsing = (start: Start) =>
    start.startMs <= atMs && atMs < freedMs(resource, start) && needs(start.job, resource)
  return starts.filter(isUsing).length
}

export function hasRoom(job: Job, starts: readonly Start[], atMs: number): boolean {
  return job.resources.every((resource) => usageOf(resource, starts, atMs) < resource.count)
}

/** Returns the moments at which a started job stops using its resources. */
export function releasesOf(start: Start): number[] {
  return start.job.resources.map((resource) => freedMs(resource, start))
}

function freedMs({ perMs }: Resource, { startMs, endMs }: Start): number {
  return perMs === undefined ? endMs : startMs + perMs
}
