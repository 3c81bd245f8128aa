import Form from 'next/form'
import { EndingSoon, MyBids, SearchResults } from '@/components/lists'
import { preload, requireUser } from '@/lib/server'
import { sell } from './actions'

export default async function Home({ searchParams }: { searchParams: Promise<{ word?: string; cursor?: string }> }) {
  await requireUser()
  const { word, cursor } = await searchParams
  return (
    <main>
      <section>
        <div className="row">
          <h1>{word ? `Results for “${word}”` : 'Ending soon'}</h1>
          <Form action="/">
            <input
              type="search"
              name="word"
              aria-label="Search"
              placeholder="Search for one word"
              maxLength={80}
              defaultValue={word}
            />
          </Form>
        </div>
        {word ? (
          <SearchResults word={word} cursor={cursor} preloaded={await preload.search(word, cursor)} />
        ) : (
          <EndingSoon cursor={cursor} preloaded={await preload.ending(cursor)} />
        )}
      </section>
      <aside>
        <form action={sell} className="panel">
          <h2>Sell something</h2>
          <label>
            Title <input name="title" required maxLength={80} pattern=".*\S.*" placeholder="Brass desk lamp" />
          </label>
          <label>
            Duration in seconds <input name="seconds" type="number" required min={1} max={604_800} defaultValue={60} />
          </label>
          <button type="submit">Start the auction</button>
        </form>
        <MyBids preloaded={await preload.mine()} />
      </aside>
    </main>
  )
}
