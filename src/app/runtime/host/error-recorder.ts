/**
 * Collects the failures of a host's operations in groups, and writes them to the store now and then.
 * Without a failure it has no timer, and neither reads nor writes.
 */

import type { HoldfastError } from '../../../common/base/errors.js'
import type { Clock } from '../../../common/base/ports.js'
import { maskSecrets } from '../../model/entity/calls/masking.js'
import type { TaskFailure } from '../../model/workflow/api/types.js'
import { failureLines } from '../../model/workflow/errors/failure.js'
import { digest } from '../../model/workflow/state/digest.js'
import { type FailureSource, type Operation, OTHER } from '../base/operations.js'
import type { ErrorGroupOptions } from '../base/ports.js'
import { appFrameOf, isFrame, isLibraryFrame } from '../base/stack-frames.js'
import { coalesced, isTransient } from '../base/timing.js'
import { type ErrorGroup, mergeGroups, type Occurrence } from '../storage/error-groups.js'

/** The first error after a quiet time is written soon, because its host may be about to crash. */
const FIRST_WRITE_DELAY_MS = 1_000
export const WRITE_INTERVAL_MS = 10_000
/** The errors of further groups are counted together until the next write, which thus replaces few stored groups. */
export const PENDING_GROUPS_MAX = 25
const LENGTH_MAX = { name: 100, line: 200, message: 500, stack: 3_000 }

const OVERFLOW = {
  operation: { kind: 'handler', type: '', name: OTHER },
  name: OTHER,
  line: '',
} as const

interface ErrorRecorderDeps extends ErrorGroupOptions {
  readonly clock: Pick<Clock, 'monotonicMs' | 'setTimer'>
  /** Returns the cluster's time. */
  nowMs(): number
  write(groups: ReadonlyMap<string, ErrorGroup>): Promise<void>
}

export class ErrorRecorder {
  readonly #deps: ErrorRecorderDeps
  #pending = new Map<string, ErrorGroup>()
  #cancelTimer: (() => void) | null = null
  /** The monotonic time before which no write starts, except at the end. */
  #nextWriteMs = 0
  #isClosed = false

  constructor(deps: ErrorRecorderDeps) {
    this.#deps = deps
  }

  record(operation: Operation, failure: TaskFailure, source?: FailureSource): void {
    if (this.#isClosed) return
    this.#add(operation, failure, source)
  }

  /** Writes one more error after `close`, for code that runs once the app has closed. Never rejects. */
  recordLast(operation: Operation, failure: TaskFailure): Promise<void> {
    this.#add(operation, failure, undefined)
    return this.#write()
  }

  #add(operation: Operation, failure: TaskFailure, source: FailureSource | undefined): void {
    if (isRejection(failure)) return
    const name = this.#clip(classOf(failure), LENGTH_MAX.name)
    const line = this.#clip(sourceLineOf(failure, this.#deps.libraryPaths), LENGTH_MAX.line)
    const own = { operation, name, line }
    const fits = this.#pending.size < PENDING_GROUPS_MAX || this.#pending.has(idOf(own))
    const identity = fits ? own : OVERFLOW
    const id = idOf(identity)
    const now = this.#occurrence()
    const known = this.#pending.get(id)
    // Masking is the expensive part, so one sample serves until the next write, unless another has the link that it lacks.
    const keepsSample = known !== undefined && (known.sample.source !== undefined || source === undefined)
    const sample = keepsSample ? known.sample : this.#sampleOf(failure, source)
    this.#pending.set(id, {
      ...identity,
      count: (known?.count ?? 0) + 1,
      first: known?.first ?? now,
      last: now,
      sample,
    })
    this.#writeLater()
  }

  /** Writes what is left, so that the errors of an app that goes to sleep are not lost. Never rejects. */
  close(): Promise<void> {
    this.#isClosed = true
    return this.#write()
  }

  #occurrence(): Occurrence {
    const { nowMs, release } = this.#deps
    return { at: Math.floor(nowMs()), ...(release !== undefined && { release }) }
  }

  #sampleOf(failure: TaskFailure, source: FailureSource | undefined): ErrorGroup['sample'] {
    const { libraryPaths, maskedTexts } = this.#deps
    const lines = failureLines({ ...failure, message: '' }).slice(1)
    // If no frame is the app's, the fault may be Holdfast's, whose frames then matter.
    const own = lines.filter((line) => !isLibraryFrame(line, libraryPaths))
    const stack = own.some(isFrame) ? own : lines
    // A link with a masked id would lead nowhere.
    const isShown = source !== undefined && maskSecrets(source.id, maskedTexts) === source.id
    return {
      message: this.#clip(failure.message, LENGTH_MAX.message),
      ...(failure.cause && { cause: this.#clip(innermostLineOf(failure.cause), LENGTH_MAX.message) }),
      stack: this.#clip(stack.join('\n'), LENGTH_MAX.stack),
      ...(isShown && { source }),
    }
  }

  #clip(text: string, lengthMax: number): string {
    return maskSecrets(text, this.#deps.maskedTexts).slice(0, lengthMax).toWellFormed()
  }

  #writeLater(): void {
    if (this.#cancelTimer !== null || this.#isClosed) return
    const { clock } = this.#deps
    const delayMs = Math.max(FIRST_WRITE_DELAY_MS, this.#nextWriteMs - clock.monotonicMs())
    this.#cancelTimer = clock.setTimer(delayMs, () => void this.#write())
  }

  readonly #write = coalesced(async () => {
    this.#cancelTimer?.()
    this.#cancelTimer = null
    const groups = this.#pending
    if (groups.size === 0) return
    this.#pending = new Map()
    this.#nextWriteMs = this.#deps.clock.monotonicMs() + WRITE_INTERVAL_MS
    try {
      await this.#deps.write(groups)
    } catch (error) {
      // The errors during an outage of the store are worth keeping. Any other failure would only repeat itself.
      if (isTransient(error)) this.#putBack(groups, error)
    }
  })

  /** If the write may have been applied, the groups are written again without their counts, so that none is too high. */
  #putBack(groups: ReadonlyMap<string, ErrorGroup>, { mayHaveBeenApplied }: HoldfastError): void {
    const newer = this.#pending
    this.#pending = new Map([...groups].map(([id, group]) => [id, mayHaveBeenApplied ? { ...group, count: 0 } : group]))
    for (const [ownId, group] of newer) {
      const fits = this.#pending.size < PENDING_GROUPS_MAX || this.#pending.has(ownId)
      const id = fits ? ownId : idOf(OVERFLOW)
      this.#pending.set(id, mergeGroups(this.#pending.get(id), fits ? group : { ...group, ...OVERFLOW }))
    }
    this.#writeLater()
  }
}

function idOf({ operation, name, line }: Pick<ErrorGroup, 'operation' | 'name' | 'line'>): string {
  return digest(operation.kind, operation.type, operation.name, name, line)
}

/** A `RejectedError` is an answer, even where nothing expects one, as in a timer or as the end of a run. */
function isRejection({ name, classes = [] }: TaskFailure): boolean {
  return name === 'RejectedError' || classes.includes('RejectedError')
}

/** A subclass often keeps the name `Error`. One class of Holdfast stands for many problems, which its code tells apart. */
function classOf({ name, code, classes: [className = name] = [] }: TaskFailure): string {
  if (name === 'HoldfastError' && code !== undefined) return `${name} [${code}]`
  return name === 'Error' ? className : name
}

/** Returns the first line of the innermost cause's stack trace, as in `Error [ECONNREFUSED]: connect …`. */
function innermostLineOf(failure: TaskFailure): string {
  return failure.cause === undefined ? failureLines(failure)[0]! : innermostLineOf(failure.cause)
}

/** Leaves out the folder, because that depends on where a release was built. */
function sourceLineOf({ stack = '', cause }: TaskFailure, libraryPaths: readonly string[]): string {
  const frame = appFrameOf(stack.split('\n'), libraryPaths)
  if (frame !== undefined) return `${frame.file}:${frame.line}`
  return cause === undefined ? '' : sourceLineOf(cause, libraryPaths)
}
