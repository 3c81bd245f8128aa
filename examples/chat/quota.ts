// A limit only delays work, which is still paid for in the end. This quota refuses work, and so bounds the bill.
import { entity, RejectedError } from 'holdfast/app'

export const QUESTIONS_PER_DAY = 100

/** Counts the questions of one tenant, for a day from the first one. */
export const Quota = entity(
  'quota',
  {
    retention: '1h',
    initialState: () => ({ questions: 0 }),
    events: { spent: (state) => state.questions++ },
  },
  {
    commands: {
      spend(ctx): void {
        if (ctx.state.questions >= QUESTIONS_PER_DAY) throw new RejectedError('QUOTA_EXCEEDED')
        if (ctx.state.questions === 0) ctx.setTimer('expire', '1d')
        ctx.emit('spent')
      },
    },
    timers: { expire: (ctx) => ctx.delete() },
  },
)
