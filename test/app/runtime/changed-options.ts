/** The ways in which an app gets other options, for the tables of consumers, indexes and schedules. */
import { pauseApp, resumeApp } from '../../../src/platform/deploy/pause.js'
import type { SimulatedAppOptions, SimulatedHost } from '../../../src/testing/index.js'
import type { SimHost } from '../../../src/testing/simulator/hosts/host.js'
import type { Fixture } from './entities/fixtures.js'

export const WAYS = ['a deploy', 'a rollback', 'a deploy to a paused app'] as const
export type Way = (typeof WAYS)[number]

type Release = Pick<SimulatedAppOptions, 'modules' | 'limits'>

/** Lists both directions of a change, each in every way. */
export function changesBetween<T>(first: T, second: T): { from: T; to: T; way: Way }[] {
  return WAYS.flatMap((way) => [
    { from: first, to: second, way },
    { from: second, to: first, way },
  ])
}

/**
 * Starts a host of the release `from`. `replace` then stops it, runs `whileDown`, and starts the release `to`. For a
 * rollback, that one has run before.
 */
export async function startRelease(
  { cluster, app }: Fixture,
  { from, to, way }: { from: Release; to: Release; way: Way },
): Promise<{ host: SimulatedHost; replace(whileDown?: () => Promise<unknown>): Promise<SimulatedHost> }> {
  const context = { db: cluster.db, clock: (app as SimHost).process.clock, app: 'test' }
  const start = (release: Release) => cluster.host({ name: 'test', ...release })
  if (way === 'a rollback') await (await start(to)).close()
  const host = await start(from)
  const replace = async (whileDown?: () => Promise<unknown>) => {
    if (way === 'a deploy to a paused app') await pauseApp(context)
    await host.close()
    await whileDown?.()
    const next = await start(to)
    if (way === 'a deploy to a paused app') await resumeApp(context)
    return next
  }
  return { host, replace }
}
