import { type App, entity, fn, RejectedError } from 'holdfast/app'

export const review = fn('review', (_, title: string) => !title.includes('spam'))

export const Article = entity(
  'article',
  {
    initialState: () => ({ title: '', likes: 0 }),
    events: {
      published: (state, title: string) => (state.title = title),
      liked: (state) => state.likes++,
    },
  },
  {
    createdBy: ['publish'],
    commands: {
      publish(ctx, title: string) {
        if (ctx.exists) throw new RejectedError('ALREADY_PUBLISHED')
        ctx.emit('published', title)
        ctx.send(review, ctx.scopedId('review')).start(title)
      },
      like: (ctx) => ctx.emit('liked'),
      remove: (ctx) => ctx.delete(),
    },
    views: { title: (state) => state.title },
  },
)

export async function followTitle(app: App, id: string, show: (text: string) => void) {
  const article = app.entity(Article, id)
  for await (const { value, notFound } of article.watch('title')) {
    show(notFound ? 'There is no such article.' : value)
  }
}
