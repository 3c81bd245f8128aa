import { logIn } from '../actions'

const LETTERS = { required: true, pattern: '[A-Za-z]{1,20}', title: 'Up to 20 letters from A to Z' }

export default function Login() {
  return (
    <main className="narrow">
      <form action={logIn} className="panel">
        <h1>Join a market</h1>
        <p className="muted">
          Each market has its own auctions. To bid against yourself, join again in a private window.
        </p>
        <label>
          Your name <input name="name" {...LETTERS} />
        </label>
        <label>
          Market <input name="tenant" defaultValue="acme" {...LETTERS} />
        </label>
        <button type="submit">Join</button>
      </form>
    </main>
  )
}
