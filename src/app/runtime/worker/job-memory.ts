import type { AppLimits } from '../../model/entity/limits.js'
import type { TaskDefinition } from '../../model/workflow/api/task.js'
import { MEMORY_COSTS } from '../base/memory-costs.js'

/** This part of the budget is divided evenly among the tasks. The rest goes to whichever task asks first. */
const RESERVED_RATIO = 1 / 3

interface TaskMemory {
  bytes: number
  jobs: number
  /** How many further steps each function's job runs beside its first. The job that has done so the longest is first. */
  readonly furtherSteps: Map<object, number>
}

/** Estimates the memory of a job, including one inline step. A function's further steps and its results come on top. */
export function jobBytesOf({ isWorkflowFunction }: TaskDefinition, argumentBytes: number): number {
  const { attempt, execution, functionJob, perArgumentByte, perInputByte } = MEMORY_COSTS
  const functionBytes = isWorkflowFunction ? functionJob + execution + perInputByte * argumentBytes : 0
  return functionBytes + attempt + perArgumentByte * argumentBytes
}

/**
 * Bounds the memory of all jobs and inline steps on a worker by `jobBytesMax`.
 *
 * Each task has a reserve that no other can take, and may always have one job. Otherwise the jobs that wait for a dead
 * provider would stop all other workflows, and steps that await another workflow could deadlock.
 */
export class JobMemory {
  readonly #limits: AppLimits
  readonly #tasks = new Map<string, TaskMemory>()
  readonly #charges = new Map<object, number>()
  /** The job that each further step belongs to. */
  readonly #jobsOfSteps = new Map<object, object>()
  /** By task, the jobs that wait for room for further steps, oldest first. */
  readonly #waiting = new Map<string, Map<object, () => void>>()
  readonly #reserveBytes: number
  /** What the tasks take beyond their reserves. */
  #sharedBytes = 0

  constructor(limits: AppLimits, tasks: readonly string[]) {
    this.#limits = limits
    this.#reserveBytes = Math.floor((RESERVED_RATIO * limits.jobBytesMax) / tasks.length)
    for (const task of tasks) this.#tasks.set(task, { bytes: 0, jobs: 0, furtherSteps: new Map() })
  }

  get bytes(): number {
    return [...this.#tasks.values()].reduce((sum, { bytes }) => sum + bytes, 0)
  }

  /** Whether tasks can only use their reserves. */
  get isFull(): boolean {
    return this.#limits.exceeds('jobBytesMax', this.#reserveBytes * this.#tasks.size + this.#sharedBytes)
  }

  /** Whether the task may start another job. Its size is not known yet, so the last one may overshoot. */
  hasRoomFor(task: string): boolean {
    const { bytes, jobs } = this.#tasks.get(task)!
    return jobs === 0 || bytes < this.#reserveBytes || !this.isFull
  }

  /**
   * Whether a function's job may start a step beside those that it runs. One job of each task always may. Otherwise a
   * host would deadlock once it is full of steps that wait for a later step of their function, such as a fallback.
   */
  hasRoomForStep(task: string, job: object): boolean {
    const [privileged = job] = this.#tasks.get(task)!.furtherSteps.keys()
    return privileged === job || this.hasRoomFor(task)
  }

  /** Returns about how many more jobs of this size the task has room for. */
  roomFor(task: string, jobBytes: number): number {
    if (!this.hasRoomFor(task)) return 0
    const ownBytes = Math.max(0, this.#reserveBytes - this.#tasks.get(task)!.bytes)
    const sharedBytes = this.#limits.jobBytesMax - this.#reserveBytes * this.#tasks.size - this.#sharedBytes
    return Math.max(1, Math.floor((ownBytes + Math.max(0, sharedBytes)) / jobBytes))
  }

  /** Sets the size of a job of the task, until `release`. */
  charge(task: string, job: object, bytes: number): void {
    const before = this.#charges.get(job)
    this.#charges.set(job, bytes)
    this.#add(task, { bytes: bytes - (before ?? 0), jobs: before === undefined ? 1 : 0 })
  }

  /** Counts a further step of a function's job, until `release` is called with that step. */
  chargeStep(task: string, { job, step }: { job: object; step: object }): void {
    this.charge(task, step, MEMORY_COSTS.attempt)
    this.#jobsOfSteps.set(step, job)
    this.#countFurtherSteps(task, job, 1)
  }

  /** Has `resumeWaiting` call `resume` once the job has room for a step, unless the job is released first. */
  whenRoom(task: string, job: object, resume: () => void): void {
    this.#waiting.getOrInsertComputed(task, () => new Map()).set(job, resume)
  }

  get hasWaiting(): boolean {
    return this.#waiting.size > 0
  }

  /** Resumes waiting jobs for as long as there is room. Each must charge what it takes at once. */
  resumeWaiting(): void {
    for (const [task, waiting] of this.#waiting) {
      for (const [job, resume] of waiting) {
        if (!this.hasRoomForStep(task, job)) continue
        waiting.delete(job)
        resume()
      }
      if (waiting.size === 0) this.#waiting.delete(task)
    }
  }

  release(task: string, job: object): void {
    this.#waiting.get(task)?.delete(job)
    const bytes = this.#charges.get(job)
    if (bytes === undefined) return
    this.#charges.delete(job)
    this.#add(task, { bytes: -bytes, jobs: -1 })
    const owner = this.#jobsOfSteps.get(job)
    this.#jobsOfSteps.delete(job)
    if (owner !== undefined) this.#countFurtherSteps(task, owner, -1)
  }

  #countFurtherSteps(task: string, job: object, change: 1 | -1): void {
    const { furtherSteps } = this.#tasks.get(task)!
    const count = (furtherSteps.get(job) ?? 0) + change
    if (count === 0) furtherSteps.delete(job)
    else furtherSteps.set(job, count)
  }

  #add(task: string, change: Pick<TaskMemory, 'bytes' | 'jobs'>): void {
    const memory = this.#tasks.get(task)!
    this.#sharedBytes -= Math.max(0, memory.bytes - this.#reserveBytes)
    memory.bytes += change.bytes
    memory.jobs += change.jobs
    this.#sharedBytes += Math.max(0, memory.bytes - this.#reserveBytes)
  }
}
