import { entity, fn, RejectedError, workflow } from 'holdfast/app'

export const Profile = entity(
  'profile',
  {
    initialState: () => ({ name: '' }),
    events: { named: (profile, name: string) => void Object.assign(profile, { name }) },
  },
  { commands: { rename: (ctx, name: string) => ctx.emit('named', name) } },
)

export const Team = entity(
  'team',
  {
    initialState: () => ({ members: new Map<string, string>() }),
    events: {
      joined: (team, { user, name }: { user: string; name: string }) => void team.members.set(user, name),
      left: (team, user: string) => void team.members.delete(user),
    },
  },
  {
    commands: {
      join(ctx, user: string, name: string) {
        if (ctx.state.members.size === 50) throw new RejectedError('TEAM_FULL')
        ctx.emit('joined', { user, name })
      },
      leave: (ctx, user: string) => ctx.emit('left', user),
    },
  },
)

export const welcome = fn('welcome', (_, name: string) => `Welcome, ${name}`)

export const eraseUser = workflow(
  'erase-user',
  { retention: '1m' },
  async (ctx, of: { user: string; team: string }) => {
    await ctx.step('runs', async ({ app }) => {
      const runs = app.listRuns({ workflow: welcome, labels: { user: of.user } })
      await runs.terminate()
      await runs.delete()
    })
    await ctx.call(Team, of.team).leave(of.user)
    await ctx.step('entities', async ({ app }) => {
      await app.eraseHistory(Team, of.team)
      await app.deleteEntity(Profile, of.user)
      await app.eraseHistory(Profile, of.user)
    })
  },
)
