import type { Step } from '../../entity/machine.js'
import type { Request, Respond, RunRequest } from '../messages.js'
import type { Resident } from './resident.js'

/** What a group of a built-in kind does besides serving calls. It lives as long as one claim. */
export interface Driver {
  /** The claim is acknowledged. */
  start(): void
  /** The claim has ended. */
  stop(): void
  /** An entity was loaded, or has taken a step that is not committed yet. */
  onChange(resident: Resident, step: Step | 'loaded'): void
  /** For an entity that is loaded. */
  serve?(resident: Resident, request: RunRequest, respond: Respond): void
  isOverloadedBy?(request: Request): boolean
  /** Called every few seconds. */
  sweep?(nowMs: number): void
}
