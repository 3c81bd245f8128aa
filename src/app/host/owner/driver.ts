import type { Step } from '../../entity/machine.js'
import type { HostRequest, Respond, RunRequest } from '../messages.js'
import type { Activation } from './activation.js'

/** What a group of a built-in kind does besides serving calls. It lives as long as one claim. */
export interface ShardDriver {
  /** The claim is acknowledged. */
  start(): void
  /** The claim has ended. */
  stop(): void
  /** An entity was loaded, or has taken a step that is not committed yet. */
  onChange(activation: Activation, step: Step | 'loaded'): void
  /** For an entity that is loaded. */
  serve?(activation: Activation, request: RunRequest, respond: Respond): void
  isOverloadedBy?(request: HostRequest): boolean
  /** Called every few seconds. */
  sweep?(nowMs: number): void
}
