// Keeps the id of a session, and sends it with each request. src/platform/console/logins.ts says why it is no cookie.
// A navigation cannot send it, so the console answers one with this script, which fetches the page.
{
  const { session, next } = document.currentScript.dataset
  if (session === undefined) showPage()
  else {
    localStorage.setItem('session', session)
    location.replace(next)
  }

  // The request blocks the parser, so that scrolling, anchors and the history work as for any other document.
  function showPage() {
    const request = new XMLHttpRequest()
    request.open('GET', location.href, false)
    request.setRequestHeader('holdfast-session', localStorage.getItem('session') ?? '')
    request.setRequestHeader('holdfast-referrer', document.referrer)
    request.send()
    const type = request.getResponseHeader('content-type')
    if (!type.startsWith('text/html')) {
      location.replace(URL.createObjectURL(new Blob([request.response], { type })))
      return
    }
    if (request.responseURL !== location.href.split('#')[0]) history.replaceState(null, '', request.responseURL)
    document.write(request.response)
  }
}
