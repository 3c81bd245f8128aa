import { type App, entity, RejectedError } from 'holdfast/app'

/** Its id is the slug. It exists while its post has not released all its claims. */
export const Slug = entity(
  'slug',
  {
    initialState: () => ({ post: '', claims: 0 }),
    events: {
      claimed: (state, post: string) => Object.assign(state, { post, claims: state.claims + 1 }),
      released: (state) => state.claims--,
    },
  },
  {
    createdBy: ['claim'],
    commands: {
      claim(ctx, post: string): void {
        if (ctx.exists && ctx.state.post !== post) throw new RejectedError('SLUG_TAKEN')
        ctx.emit('claimed', post)
        ctx.send(Post, post).setSlug(ctx.id)
      },
      release: (ctx) => (ctx.state.claims === 1 ? ctx.delete() : ctx.emit('released')),
    },
    // The post has been deleted, or never existed.
    onRejected: (ctx) => (ctx.state.claims === 1 ? ctx.delete() : ctx.emit('released')),
    views: { post: (state) => state.post },
  },
)

export const Post = entity(
  'post',
  {
    initialState: () => ({ title: '', slug: null as string | null }),
    events: {
      drafted: (state, title: string) => (state.title = title),
      moved: (state, slug: string) => (state.slug = slug),
    },
  },
  {
    createdBy: ['draft'],
    commands: {
      draft: (ctx, title: string) => ctx.emit('drafted', title),
      setSlug(ctx, slug: string): void {
        if (ctx.state.slug !== null) ctx.send(Slug, ctx.state.slug).release()
        ctx.emit('moved', slug)
      },
      remove(ctx): void {
        if (ctx.state.slug !== null) ctx.send(Slug, ctx.state.slug).release()
        ctx.delete()
      },
    },
    views: { page: (state) => state },
  },
)

export async function publish(app: App, post: string, { title, slug }: { title: string; slug: string }) {
  await app.entity(Post, post).draft(title)
  await app.entity(Slug, slug).claim(post)
}

export async function findPost(app: App, slug: string) {
  const post = await app.entity(Slug, slug).query('post')
  return app.entity(Post, post).query('page')
}
