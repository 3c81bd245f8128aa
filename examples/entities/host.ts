import { connect } from 'holdfast'
import { createApp } from 'holdfast/app'
import { Counter } from './counter.js'

const http = `127.0.0.1:${process.env.PORT ?? 0}`
const app = await createApp(await connect(), { name: 'site', entities: [Counter], http })
console.log(app.url) // curl URL/counter/visits/add -d '[1]'
