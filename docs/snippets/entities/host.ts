import { connect } from 'holdfast'
import { createApp, expose } from 'holdfast/app'
import { Counter } from './counter.js'

const app = await createApp(await connect(), {
  name: 'site',
  entities: [Counter],
  http: `127.0.0.1:${process.env.PORT ?? 0}`,
  expose: [expose(Counter, { commands: ['add'], views: ['count'], authorize: 'everybody' })],
})
console.log(app.url) // curl URL/counter/visits/add -d '[1]'
