/**
 * A script says what people do to a run. Each action is tied to what the run has reached, so a delay alone cannot change the
 * right answer.
 */

/** The timeout of every wait that has one. It leaves a script enough time to notice the wait, and to answer it. */
export const DEADLINE_MS = 8_000
/** How long after a deadline or a step a message is sent that must not meet the run's ending. See "Close calls" in differences.ts. */
export const LATE_MS = 6_000
/** The same for a deadline after which the function goes on. */
export const JUST_LATE_MS = 300

export interface Message {
  readonly type: 'signal' | 'update'
  readonly name: string
  readonly data?: number | string | boolean
  /** It answers the question of the wait that it is tied to. */
  readonly isAnswer?: boolean
  /** It is sent with a start that has `reuseId`, so that a next run gets it if this one does not. */
  readonly startsRun?: boolean
  /** The run may have ended by the time that it arrives. */
  readonly mayMissRun?: boolean
}

export interface Cancel {
  readonly type: 'cancel'
  /** The values that the run must have published before, which shows that it has read the earlier messages. */
  readonly afterPublished?: readonly string[]
}

export type Action = Message | Cancel

/** What a run must have reached. */
export type Point =
  | { readonly type: 'start' }
  | { readonly type: 'step begun' | 'step completed'; readonly step: string; readonly round?: number }
  /** The body of a step blocks at a gate until the actions are done. With `obeysSignal`, it blocks until it is aborted. */
  | { readonly type: 'gate'; readonly gate: string; readonly obeysSignal?: boolean }

/** One line of a script. */
export interface Cue {
  readonly at: Point
  /** The time between the point and the actions. */
  readonly afterMs?: number
  readonly actions: readonly Action[]
}

/** Returns a cue that sends a message after the deadline of a wait. */
export function lateCue(at: Point, message: Message, lateMs = LATE_MS): Cue {
  return { at, afterMs: DEADLINE_MS + lateMs, actions: [{ ...message, mayMissRun: true }] }
}
