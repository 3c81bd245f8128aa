import { type App, entity, RejectedError, type Run } from '../../../../src/app/index.js'

/** Faults to inject while the next `add` commands run. */
export const onNextAdd: (() => void)[] = []

export const Account = entity(
  'account',
  {
    shards: 1,
    retention: '1s',
    initialState: () => ({ balance: 0 }),
    events: { added: (state, amount: number) => (state.balance += amount) },
  },
  {
    commands: {
      add(ctx, amount: number) {
        if (ctx.state.balance + amount < 0) throw new RejectedError('NO_FUNDS')
        onNextAdd.shift()?.()
        ctx.emit('added', amount)
        return ctx.state.balance
      },
      statement: (_, length: number) => 'x'.repeat(length),
    },
    views: { balance: (state) => state.balance },
  },
)

export const balanceOf = (app: App, id: string) => app.entity(Account, id).query('balance')

export const statusesOf = async (run: Run) => (await run.describe()).steps.map(({ status }) => status).join(' ')
