// The node renders every page. These scripts only refresh it, and send its forms.

import { startForms } from "./forms.js";
import { startItems } from "./items.js";
import { startRefreshing } from "./live.js";
import { startToasts } from "./toasts.js";

startForms();
if (document.getElementById("page")) {
  startRefreshing();
  startToasts();
  startItems();
}
