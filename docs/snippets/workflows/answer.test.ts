import { simulate } from 'holdfast-server/testing'
import { expect, it } from 'vitest'
import { chat, show } from './answer.js'

it('draws the answer as it arrives, and starts again after a retry', async () => {
  const cluster = simulate({ seed: 1, nodes: 1 })
  await cluster.run(async () => {
    const app = await cluster.host({ name: 'chat', workflows: [chat] })
    const drawn: string[] = []
    await show(await app.start(chat, 'hi'), (text) => drawn.push(text))
    expect(drawn).toEqual(['You', 'You said: ', '', 'You', 'You said: ', 'You said: hi'])
  })
  await cluster.verify()
})
