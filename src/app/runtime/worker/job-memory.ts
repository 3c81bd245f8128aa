import type { AppLimits } from '../../model/entity/limits.js'
import type { TaskDefinition } from '../../model/workflow/api/task.js'
import { MEMORY_COSTS } from '../base/memory-costs.js'

/** This part of the budget is divided evenly among the tasks. The rest goes to whichever task asks first. */
const RESERVED_RATIO = 1 / 3

interface TaskMemory {
  bytes: number
  jobs: number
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
  /** By task, the jobs that wait for room for further steps, oldest first. */
  readonly #waiting = new Map<string, Map<object, () => void>>()
  readonly #reserveBytes: number
  /** What the tasks take beyond their reserves. */
  #sharedBytes = 0

  constructor(limits: AppLimits, tasks: readonly string[]) {
    this.#limits = limits
    this.#reserveBytes = Math.floor((RESERVED_RATIO * limits.jobBytesMax) / tasks.length)
    for (const task of tasks) this.#tasks.set(task, { bytes: 0, jobs: 0 })
  }

  get bytes(): number {
    return [...this.#tasks.values()].reduce((sum, { bytes }) => sum + bytes, 0)
  }

  /** Whether tasks can only use their reserves. */
  get isFull(): boolean {
    return this.#limits.exceeds('jobBytesMax', this.#reserveBytes * this.#tasks.size + this.#sharedBytes)
  }

  /** Whether the task may start another job or inline step. Its size is not known yet, so the last one may overshoot. */
  hasRoomFor(task: string): boolean {
    const { bytes, jobs } = this.#tasks.get(task)!
    return jobs === 0 || bytes < this.#reserveBytes || !this.isFull
  }

  /** Returns about how many more jobs of this size the task has room for. */
  roomFor(task: string, jobBytes: number): number {
    if (!this.hasRoomFor(task)) return 0
    const ownBytes = Math.max(0, this.#reserveBytes - this.#tasks.get(task)!.bytes)
    const sharedBytes = this.#limits.jobBytesMax - this.#reserveBytes * this.#tasks.size - this.#sharedBytes
    return Math.max(1, Math.floor((ownBytes + Math.max(0, sharedBytes)) / jobBytes))
  }

  /** Sets the size of a job or inline step of the task, until `release`. */
  charge(task: string, job: object, bytes: number): void {
    const before = this.#charges.get(job)
    this.#charges.set(job, bytes)
    this.#add(task, { bytes: bytes - (before ?? 0), jobs: before === undefined ? 1 : 0 })
  }

  /** Has `resumeWaiting` call `resume` once the task has room, unless the job is released first. */
  whenRoom(task: string, job: object, resume: () => void): void {
    const waiting = this.#waiting.get(task) ?? new Map()
    waiting.set(job, resume)
    this.#waiting.set(task, waiting)
  }

  get hasWaiting(): boolean {
    return this.#waiting.size > 0
  }

  /** Resumes waiting jobs for as long as there is room. Each must charge what it takes at once. */
  resumeWaiting(): void {
    for (const [task, waiting] of this.#waiting) {
      for (const [job, resume] of waiting) {
        if (!this.hasRoomFor(task)) break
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
  }

  #add(task: string, change: TaskMemory): void {
    const memory = this.#tasks.get(task)!
    this.#sharedBytes -= Math.max(0, memory.bytes - this.#reserveBytes)
    memory.bytes += change.bytes
    memory.jobs += change.jobs
    this.#sharedBytes += Math.max(0, memory.bytes - this.#reserveBytes)
  }
}
