import { defineApp, entity, expose, fn } from 'holdfast/app'
import { z } from 'zod'

export const Poll = entity(
  'poll',
  {
    initialState: () => ({ votes: new Map<string, number>() }),
    events: { voted: ({ votes }, option: string) => void votes.set(option, (votes.get(option) ?? 0) + 1) },
  },
  {
    schemas: { vote: [z.enum(['pizza', 'salad', 'soup'])] },
    commands: { vote: (ctx, option: string) => ctx.emit('voted', option) },
    views: { votes: (state) => state.votes },
  },
)

export const spell = fn('spell', { input: z.string().max(40) }, (ctx, word) => {
  for (const letter of word) ctx.write(letter)
  return word.length
})

export default defineApp({
  authenticate: () => null, // There is no login: everybody is an anonymous visitor.
  expose: [
    expose(Poll, { commands: ['vote'], views: ['votes'], authorize: 'everybody' }),
    expose(spell, { operations: ['start', 'result', 'output'], authorize: 'everybody' }),
  ],
})
