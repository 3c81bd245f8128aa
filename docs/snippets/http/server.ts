import express from 'express'
import { connect } from 'holdfast'
import { createApp, expose } from 'holdfast/app'
import { Cart, quote } from './cart.js'

const app = await createApp(await connect(), { name: 'carts', entities: [Cart], workflows: [quote] })
const api = app.httpHandler({
  basePath: '/api',
  expose: [
    expose(Cart, { commands: ['add'], views: ['items'], authorize: ({ caller, id }) => caller === id }),
    expose(quote, { authorize: 'everybody' }),
  ],
  // Everybody is who they claim to be. A real server looks up a session cookie here.
  authenticate: (request) => new URL(request.url).searchParams.get('user'),
  queryParameters: ['user'],
})

const server = express()
server.use(api.node)
server.listen(Number(process.env.PORT ?? 7800), '127.0.0.1')
