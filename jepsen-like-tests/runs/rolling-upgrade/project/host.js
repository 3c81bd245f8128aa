// A self-managed host, which serves HTTP on the port that its argument names.
import { connect } from 'holdfast'
import { createApp } from 'holdfast/app'
import * as definitions from './definitions.js'

await createApp(await connect(), {
  name: 'site',
  modules: [definitions],
  http: `127.0.0.1:${process.argv[2]}`,
  ...definitions.httpOptions,
})
console.log('"ready"')
