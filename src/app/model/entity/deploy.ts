/** The code that a deployed host runs. Limiters use it to tell the active release from others (decision 0090). */
export interface Deploy {
  readonly release: number
  /**
   * The generation in which the release became active. Generations count deploys and rollbacks, so a later one is higher.
   * It is 0 on a host that runs an earlier release for its open runs.
   */
  readonly generation: number
}
