// The browser's part of single sign-on. The provider redirects to the application, which posts the code to the server.
import { post } from "./api";

const redirectURI = location.origin + location.pathname;
/** Holds the view to return to, while this tab has a login in progress. */
const pendingKey = "sso-view";

/** Leaves for the provider's login page. */
export async function beginSignOn() {
  const { url } = await post("sso-begin", { redirect_uri: redirectURI });
  sessionStorage.setItem(pendingKey, location.hash);
  location.assign(url);
}

/** Completes a login if the page was loaded with the provider's response, and rejects if that failed. */
export async function finishSignOn() {
  const response = Object.fromEntries(new URLSearchParams(location.search));
  if (!response.code && !response.error) return;
  const view = sessionStorage.getItem(pendingKey);
  sessionStorage.removeItem(pendingKey);
  history.replaceState(null, "", redirectURI + (view ?? "")); // keeps the code out of the history
  if (view === null) return; // a link from elsewhere must neither log in nor show its own text
  if (response.error)
    throw new Error("the identity provider rejected the login: " + (response.error_description ?? response.error));
  const { code, state, iss } = response;
  await post("sso-finish", { redirect_uri: redirectURI, code, state, iss });
}
