import { connect } from 'holdfast/browser'
import type config from './app.js'

export const client = connect<typeof config>('/')

const poll = client.entity('poll', 'lunch')
poll.watch('votes', (votes) => console.log(votes))
await poll.vote('pizza')

const run = await client.start('spell', 'pizza')
for await (const event of run.output()) if (event.type === 'chunk') console.log(event.chunk)
console.log(await run.result())
