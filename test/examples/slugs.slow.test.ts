import { expect, it, vi } from 'vitest'
import { findPost, Post, publish, Slug } from '../../docs/snippets/entities/slugs.js'
import type { App } from '../../src/app/index.js'
import type { SimulatedHost } from '../../src/testing/index.js'
import { errorOf, type Fixture, scenario } from '../app/runtime/entities/fixtures.js'

const withBlog = (body: (fixture: Fixture) => Promise<void>) => scenario({ modules: [Post, Slug] }, body)

function undefinedIfMissing(error: { code: string }): undefined {
  if (error.code !== 'NOT_FOUND') throw error
}

/** Waits until the post has exactly this slug, and the other one is free. An undefined slug means that the post is gone. */
async function expectSettled({ app, cluster }: Fixture, post: string, slug: string | null | undefined) {
  const slugs = [`${post}-old`, `${post}-new`]
  const expected = JSON.stringify([slug, ...slugs.map((each) => (each === slug ? post : undefined))])
  const read = async () => {
    const page = await app.entity(Post, post).query('page').catch(undefinedIfMissing)
    const owners = slugs.map((each) => app.entity(Slug, each).query('post').catch(undefinedIfMissing))
    return JSON.stringify([page?.slug, ...(await Promise.all(owners))])
  }
  for (let attempt = 0; attempt < 100 && (await read()) !== expected; attempt++) await cluster.clock.sleep(100)
  expect(await read()).toBe(expected)
}

/** The life of a post. The check after each call covers a caller that crashes there. */
async function live(fixture: Fixture, post: string): Promise<void> {
  const { app } = fixture
  await app.entity(Post, post).draft('Hello')
  for (const slug of [`${post}-old`, `${post}-new`]) {
    await app.entity(Slug, slug).claim(post)
    await expectSettled(fixture, post, slug)
  }
  await app.entity(Post, post).remove()
  await expectSettled(fixture, post, undefined)
  await app.entity(Slug, `${post}-old`).claim(post)
  await expectSettled(fixture, post, undefined)
}

/** Crashes the host once it has stored this many batches of the post or its slugs, before it learns of the last. */
function crashAfter({ cluster }: Fixture, host: SimulatedHost, { post, writes }: { post: string; writes: number }) {
  const batch = host.db.batch.bind(host.db)
  const crash = { restarted: null as Promise<unknown> | null }
  let written = 0
  vi.spyOn(host.db, 'batch').mockImplementation(async (...args) => {
    const result = await batch(...args)
    const isOfPost = args[0].some((operation) => 'put' in operation && JSON.stringify(operation.put).includes(post))
    if (isOfPost) written++
    if (isOfPost && written === writes) {
      host.crash()
      crash.restarted = cluster.clock.sleep(10).then(() => host.restart())
    }
    return result
  })
  return crash
}

it('no crash between two writes loses a slug, or leaves one taken', () =>
  withBlog(async (fixture) => {
    let crashes = 0
    for (;;) {
      const post = `post-${crashes}.`
      const crash = crashAfter(fixture, fixture.hosts[0]!, { post, writes: crashes + 1 })
      await live(fixture, post)
      if (crash.restarted === null) break
      await crash.restarted
      crashes++
    }
    // Five calls and five messages each take a write at least.
    expect(crashes).toBeGreaterThanOrEqual(10)
  }))

const attempt = (app: App, post: string) => publish(app, post, { title: post, slug: 'hello' })

it('one of two posts gets a slug, and the other can have it once that one is removed', () =>
  withBlog(async ({ app, cluster }) => {
    const [first] = await Promise.allSettled([attempt(app, 'a'), attempt(app, 'b')])
    const [winner, loser] = first.status === 'fulfilled' ? (['a', 'b'] as const) : (['b', 'a'] as const)
    expect(await findPost(app, 'hello')).toMatchObject({ title: winner })
    expect(await errorOf(attempt(app, loser))).toContain('SLUG_TAKEN')
    await app.entity(Post, winner).remove()
    await cluster.clock.sleep('1s')
    await attempt(app, loser)
    expect(await findPost(app, 'hello')).toMatchObject({ title: loser })
  }))

it('a post keeps a slug that it claims again while its release is under way', () =>
  withBlog(async (fixture) => {
    await publish(fixture.app, 'a', { title: 'Hello', slug: 'a-old' })
    await expectSettled(fixture, 'a', 'a-old')
    await fixture.app.entity(Slug, 'a-new').claim('a')
    await fixture.app.entity(Slug, 'a-old').claim('a')
    await fixture.cluster.clock.sleep('1s')
    await expectSettled(fixture, 'a', 'a-old')
  }))
