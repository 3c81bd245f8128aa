/** False in the runs for every commit, which try only a sample of each expensive table. */
export function runsWholeSweeps(): boolean {
  return process.env.TEST_SWEEPS !== 'first'
}

interface TableApi {
  each(cases: readonly unknown[]): unknown
}

/**
 * Marks a table of tests as too expensive to run whole for every commit. `npm test` and `npm test -- slow` run only its
 * first case, so put the most telling one first. `npm test -- PATH`, `all` and `full` run every case.
 *
 * @example
 * sweep(it).each(['crash', 'pause', 'partition'])('survives a %s', async (fault) => {})
 */
export function sweep<Api extends TableApi>(api: Api): Pick<Api, 'each'> {
  if (runsWholeSweeps()) return api
  return { each: (cases) => api.each(cases.slice(0, 1)) }
}
