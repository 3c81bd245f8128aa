import { ActionForm } from '@/components/form'
import { Auctions, MyBids } from '@/components/lists'
import { preload, requireUser } from '@/lib/server'
import { sell } from './actions'

export default async function Home() {
  await requireUser()
  return (
    <main>
      <Auctions preloaded={await preload.ending()} />
      <aside>
        <ActionForm label="Start the auction" action={sell} className="panel">
          <h2>Sell something</h2>
          <label>
            Title <input name="title" required maxLength={80} pattern=".*\S.*" placeholder="Brass desk lamp" />
          </label>
          <label>
            Duration in seconds <input name="seconds" type="number" required min={1} max={604_800} defaultValue={60} />
          </label>
        </ActionForm>
        <MyBids preloaded={await preload.mine()} />
      </aside>
    </main>
  )
}
