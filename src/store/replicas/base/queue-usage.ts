/** The current size of a queue, and its limit. `length` and `bound` have the same unit, which `name` states. */
export interface QueueUsage {
  readonly name: string
  readonly length: number
  readonly bound: number
}
