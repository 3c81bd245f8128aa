import { expect, it } from 'vitest'
import { consumer, entity, fn, schedule } from '../../../src/app/index.js'
import { SETTINGS } from '../../sim/serverless/model.js'
import { withRunner } from '../../sim/serverless/platform.js'

const Note = entity(
  'note',
  { shards: 2, retention: '6m', initialState: () => ({}), events: { touched() {} } },
  { commands: { touch: (ctx) => ctx.emit('touched') }, views: { all: () => 1 } },
)
const greet = fn('greet', { retention: '6m', shards: 2 }, () => 'hi')
const program = { settings: SETTINGS, load: () => [Note, greet, consumer('reader', { source: Note }, () => {})] }

it('an app goes back to sleep after a schedule was triggered by hand', () =>
  withRunner(async (platform) => {
    await platform.deploy({ settings: SETTINGS, load: () => [greet, schedule('yearly', { cron: '0 0 1 7 *' }, greet)] })
    const yearly = (await platform.addCaller()).schedule('yearly')
    await yearly.trigger()
    await platform.untilAsleep()
    expect(await yearly.status()).toMatchObject({ started: 1, lastRun: { status: 'completed' } })
  }))

it('an app wakes to delete its expired data, and then sleeps for days', () =>
  withRunner(async (platform, machine) => {
    await platform.deploy(program)
    const app = await platform.addCaller()
    for (const id of 'aabc') await Promise.all([app.entity(Note, id).touch(), app.invoke(greet)])
    await app.deleteEntity(Note, 'b')
    await app.close()
    const startsBefore = machine.starts.length
    await platform.sleep(70 * 60_000)
    expect((await platform.status()).wakeAt).toBeGreaterThan(platform.clock.wallMs() + 2 * 86_400_000)
    expect(machine.starts.length).toBe(startsBefore + 1)
  }))

it('deploys, wakes and crashes of runners leave no rows behind', () =>
  withRunner(async (platform) => {
    const app = await platform.addCaller()
    const rowsAfter = async (rounds: number) => {
      for (let round = 0; round < rounds; round++) {
        await platform.deploy(program)
        platform.machines[0]!.crash()
        await platform.addMachine()
        await app.entity(Note, 'a').query('all')
        await platform.untilAsleep()
      }
      const rows = []
      for await (const { key } of platform.db.scan({ start: [['$app']], end: [['$app', 0]], keysOnly: true }))
        rows.push(`${key}`)
      // A consumer logs the progress of its cursor as time passes, and its retention deletes that log.
      return rows.filter((row) => !/^\$app,shop,reader,\d+,(retention,|[\d.]+,-\d+$)/.test(row))
    }
    const { length } = await rowsAfter(20)
    expect(length).toBeGreaterThan(60)
    expect((await rowsAfter(5)).length).toBeLessThanOrEqual(length + 2)
  }))
