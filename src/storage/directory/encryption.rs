//! Finds out whether the kernel encrypts a folder. Encryption by a cloud, by ZFS or by the drive
//! itself cannot be seen from here.

use std::path::Path;

/// How the uuid of an encrypting device begins. cryptsetup also makes devices that only check
/// integrity, such as `CRYPT-VERITY`.
const ENCRYPTING_DEVICES: [&str; 4] = ["CRYPT-LUKS", "CRYPT-PLAIN", "CRYPT-TCRYPT", "CRYPT-BITLK"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskEncryption {
    /// The file system encrypts the folder.
    Fscrypt,
    /// The block device encrypts the whole file system.
    DmCrypt,
}

impl DiskEncryption {
    pub(super) fn of(folder: &Path) -> Option<Self> {
        if has_fscrypt(folder) {
            return Some(Self::Fscrypt);
        }
        let device = rustix::fs::stat(folder).ok()?.st_dev;
        let in_sysfs = format!("/sys/dev/block/{}:{}", rustix::fs::major(device), rustix::fs::minor(device));
        is_encrypted_device(Path::new(&in_sysfs)).then_some(Self::DmCrypt)
    }
}

/// A logical volume or an array is encrypted if all devices below it are.
fn is_encrypted_device(in_sysfs: &Path) -> bool {
    let uuid = std::fs::read_to_string(in_sysfs.join("dm/uuid")).unwrap_or_default();
    if ENCRYPTING_DEVICES.iter().any(|beginning| uuid.starts_with(beginning)) {
        return true;
    }
    let below = std::fs::read_dir(in_sysfs.join("slaves")).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    below.is_ok_and(|below| !below.is_empty() && below.iter().all(|device| is_encrypted_device(&device.path())))
}

#[cfg(target_os = "linux")]
fn has_fscrypt(folder: &Path) -> bool {
    use rustix::fs::{AtFlags, CWD, StatxAttributes, StatxFlags, statx};

    let found = statx(CWD, folder, AtFlags::empty(), StatxFlags::empty());
    found.is_ok_and(|found| found.stx_attributes.contains(StatxAttributes::ENCRYPTED))
}

/// Whether the kernel lacks the key of an encrypted folder. The probe is a file without a name, so
/// it leaves nothing behind.
#[cfg(target_os = "linux")]
pub(super) fn is_locked(folder: &Path) -> bool {
    use rustix::fs::{Mode, OFlags, open};

    let probe = || open(folder, OFlags::TMPFILE | OFlags::WRONLY | OFlags::CLOEXEC, Mode::WUSR);
    has_fscrypt(folder) && probe().is_err_and(|error| error == rustix::io::Errno::NOKEY)
}

#[cfg(not(target_os = "linux"))]
fn has_fscrypt(_: &Path) -> bool {
    false
}

#[cfg(not(target_os = "linux"))]
pub(super) fn is_locked(_: &Path) -> bool {
    false
}

#[cfg(test)]
mod tests {
    use super::is_encrypted_device;

    /// Each device has its folder in sysfs, and its uuid.
    fn is_encrypted(devices: &[(&str, &str)]) -> bool {
        let sysfs = tempfile::tempdir().unwrap();
        for (folder, uuid) in devices {
            let folder = sysfs.path().join(folder);
            ["dm", "slaves"].iter().for_each(|part| std::fs::create_dir_all(folder.join(part)).unwrap());
            std::fs::write(folder.join("dm/uuid"), uuid).unwrap();
        }
        is_encrypted_device(sysfs.path())
    }

    #[test]
    fn a_device_is_encrypted_only_if_every_way_to_a_disk_is() {
        let (volume, luks) = (("", "LVM-a1"), ("slaves/dm-0", "CRYPT-LUKS2-b2-data"));
        assert!(is_encrypted(&[("", "CRYPT-PLAIN-data")]) && is_encrypted(&[volume, luks]));
        assert!(!is_encrypted(&[volume, luks, ("slaves/sdb", "")]));
        assert!(!is_encrypted(&[volume]) && !is_encrypted(&[]) && !is_encrypted(&[("", "CRYPT-VERITY-c3-root")]));
    }
}
