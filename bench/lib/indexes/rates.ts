import { setTimeout as sleep } from 'node:timers/promises'
import type { App } from '../../../src/app/index.js'
import { Auction, PlainAuction } from '../apps/auctions.js'
import { forEachConcurrently, type Load, type Measurement, measureWarmLoad } from '../load.js'
import { median, medianBy, printTable } from '../report.js'
import { PAGE } from './counts.js'

const ACTIVE_MAX = 10_000
const READERS = 8
const READER_THINK_MS = 50
const ROUNDS = 3

/** Prints the rates of commands, each relative to that of the type without an index in the same round. */
export async function measureRates(app: App, { entities, seconds }: { entities: number; seconds: number }) {
  const active = Math.min(entities, ACTIVE_MAX)
  const ending = app.index(Auction, 'ending')
  const plain = (n: number) => app.entity(PlainAuction, String(n % active)).bid()
  const visit = (n: number) => app.entity(Auction, String(n % active)).visit()
  const move = (n: number) => app.entity(Auction, String(n % active)).bid()
  const measure = (call: Load['call']) => measureWarmLoad({ concurrency: 512, call }, seconds)
  const readPage = async () => {
    await ending.scanPage(PAGE)
    await sleep(READER_THINK_MS)
  }
  for (const call of [plain, visit, move, plain]) await forEachConcurrently(active, call)

  const rounds: Record<'plain' | 'visit' | 'move' | 'pages', Measurement>[] = []
  while (rounds.length < ROUNDS) {
    const alone = { plain: await measure(plain), visit: await measure(visit) }
    const reading = measureWarmLoad({ concurrency: READERS, call: readPage }, seconds)
    const [moved, pages] = await Promise.all([measure(move), reading])
    rounds.push({ ...alone, move: moved, pages })
  }
  await ending.rebuild()
  const building: Measurement[] = []
  while (building.length < ROUNDS) building.push(await measure(visit))
  const isStillBuilding = (await ending.status()).state === 'building'

  const typical = (samples: Measurement[]) => medianBy(samples, ({ perSecond }) => perSecond)
  const of = (name: keyof (typeof rounds)[number]) => typical(rounds.map((round) => round[name]))
  const toPlain = (name: 'visit' | 'move') => median(rounds.map((each) => each[name].perSecond / each.plain.perSecond))
  const row = (name: string, { perSecond, p99Ms }: Measurement, ratio: number, target = '') => [
    name,
    perSecond,
    p99Ms,
    ratio.toFixed(2),
    target,
  ]
  const buildRatio = typical(building).perSecond / of('visit').perSecond
  printTable(
    ['command (concurrency 512)', 'per second', 'p99 ms', 'ratio', 'target'],
    [
      row('no index', of('plain'), 1),
      row(
        `moves an entry in another range, with ${of('pages').perSecond} pages/s`,
        of('move'),
        toPlain('move'),
        '0.33',
      ),
      row('changes no indexed field', of('visit'), toPlain('visit')),
      row('the same during a build, relative to the row above', typical(building), buildRatio, '0.70'),
    ],
  )
  if (!isStillBuilding) console.log('The build ended before its measurement did; use a larger --indexed.')
}
