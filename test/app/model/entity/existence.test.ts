import { describe, expect, expectTypeOf, it } from 'vitest'
import { Article } from '../../../../docs/snippets/entities/article.js'
import { Counter } from '../../../../docs/snippets/entities/counter.js'
import { type App, entity } from '../../../../src/app/index.js'
import { testEntity } from '../../../../src/testing/index.js'

const model = { initialState: () => ({ title: '' }), events: {} }
const indexed = { ...model, indexes: { byTitle: { on: ['title'] } } } as const
const commands = { publish() {}, like() {} }

describe('the option createdBy', () => {
  it('is required of a type with indexes, and the error has the line to add', () => {
    // @ts-expect-error The type has indexes, but no `createdBy`.
    const define = () => entity('article', indexed, { commands })
    expect(define).toThrow("add a line such as createdBy: ['publish'], or createdBy: 'any'")
  })

  it('is all that the compiler reports about a type that lacks it', () => {
    const define = () =>
      entity(
        'article',
        {
          initialState: (id) => ({ title: id }),
          events: { renamed: (state, title: string) => (state.title = title) },
          indexes: { byTitle: { on: ['title'] } },
        },
        // @ts-expect-error The lines above and below have no errors.
        {
          commands: { shout: (ctx) => ctx.emit('renamed', ctx.state.title.toUpperCase()) },
        },
      )
    expect(define).toThrow('createdBy')
  })

  it('names only commands', () => {
    // @ts-expect-error There is no such command.
    const define = () => entity('article', model, { createdBy: ['pubilsh'], commands })
    expect(define).toThrow(/createdBy of article.*pubilsh.*publish, like/)
  })

  it.each([[[]], ['publish'], [[7]]])('cannot be %j', (createdBy) => {
    expect(() => entity('article', model, { createdBy: createdBy as never, commands })).toThrow('createdBy of article')
  })

  it("lets any command create an entity with indexes if it is 'any'", () => {
    const article = testEntity(entity('article', indexed, { createdBy: 'any', commands }))
    article.call.like()
    expect(article.exists).toBe(true)
  })

  it('makes a watcher expect a missing value, but only if it lists commands', () => {
    async function firstValues(app: App) {
      for await (const title of app.entity(Article, 'a').as('ann').watch('title'))
        for await (const count of app.entity(Counter, 'a').watch('count')) return [title.value, count.value] as const
      throw new Error('the app is closed')
    }
    expectTypeOf(firstValues).returns.resolves.toEqualTypeOf<readonly [string | undefined, number]>()
  })
})

describe('testEntity', () => {
  it('rejects commands and queries until the entity is created', () => {
    const article = testEntity(Article)
    expect(() => article.call.like()).toThrow('NOT_FOUND: article/test does not exist')
    expect(() => article.query('title')).toThrow('NOT_FOUND')
    article.call.publish('Tea')
    expect(article.query('title')).toBe('Tea')
  })

  it('rejects them again after a deletion', () => {
    const article = testEntity(Article)
    article.call.publish('Tea')
    article.call.remove()
    expect(() => article.call.like()).toThrow('NOT_FOUND')
    expect(article.exists).toBe(false)
  })

  it('gives each incarnation its own scoped ids', () => {
    const article = testEntity(Article)
    article.call.publish('Tea')
    article.call.remove()
    article.call.publish('Tea')
    expect(article.messages.map(({ to }) => to)).toEqual(['test/article:review~1', 'test/article:review~2'])
  })
})
