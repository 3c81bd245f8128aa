// Starts a few runs to inspect and repair in the console. Start the cluster first, with `npm start`.
import { connect } from 'holdfast'
import { createApp } from 'holdfast/app'
import { Counter } from '../entities/counter.js'
import * as sellers from './sellers.js'
import { totals } from './totals.js'

if (process.argv.length > 2) console.log('Hosts some runs on the cluster of `npm start`, until Ctrl-C. No options.')
else {
  const db = await connect().catch(({ message }: Error) => {
    console.error(`${message}\nThis needs a cluster: run npm start in another terminal.`)
    process.exit(1)
  })
  const shop = await createApp(db, { name: 'shop', modules: [sellers], entities: [Counter], consumers: [totals] })
  const { running, stuck, completed, terminated } = await shop.listRuns({ workflow: sellers.verifySeller }).counts()
  const first = running + stuck + completed + terminated + 1
  const verdicts = { ann: true, bob: false, 'van dam': true, eve: null }
  for (const [at, [name, ok]] of Object.entries(verdicts).entries()) {
    const run = await shop.start(sellers.verifySeller, name, { id: `s-${first + at}` })
    if (ok !== null) await run.signal('verdict', { ok })
    await shop.entity(Counter, 'sellers').add(1)
  }
  console.log(
    `s-${first + 2} gets stuck, and s-${first + 3} waits for a verdict: see http://127.0.0.1:7700/workflows. Ctrl-C ends this host.`,
  )
}
