import { HoldfastError } from '../../../common/base/errors.js'

const SUBJECTS = {
  caller: 'this caller has reached clientLimits.perCaller',
  anonymous: 'the anonymous visitors of this address have reached their half of clientLimits.perAddress',
  address: 'this address has reached clientLimits.perAddress',
}

/** Whose use is added up. `anonymous` stands for the anonymous visitors of one address. */
export type ClientScope = keyof typeof SUBJECTS

/** Marks a request as that of an HTTP or socket client, and tells the entity's host the client's quotas. */
export type Visitor = readonly [
  /** Where it connects from. Empty if that is unknown, or has no limits. */
  network: string,
  clientCpuMsPerSecond: number,
  networkCpuMsPerSecond: number,
]

/**
 * The workflow run for which a visitor's request was authorized. Its host checks this, because the run may have been
 * deleted since, and its id taken by somebody else's. A missing field matches any run.
 */
export interface ExpectedRun {
  readonly owner?: string | null | undefined
  readonly startedAt?: number | undefined
}

/** A visitor has used up its quota on an entity's host, so its request has not run. */
export class ThrottledError extends HoldfastError {
  constructor(message: string) {
    super('OVERLOADED', message, { mayHaveBeenApplied: false })
  }
}

export function limitMessage(scope: ClientScope, limit: string, value: number): string {
  return `${SUBJECTS[scope]}.${limit}, which is ${value}; try again later`
}
