//! A write costs a journalled disk one flush, because the log fills its blocks in advance. That takes no space.

mod privileged {
    use disk::{
        Allocation, Disk, LogKind, OpenMode, OsDisk, SegmentHeader, SegmentPosition, SegmentReader, SegmentWriter,
    };
    use proto::etcdserverpb::RangeRequest;
    use quorate_client::Client;
    use std::ops::Range;
    use std::time::Instant;
    use testkit::Cluster;
    use testkit::put_request;
    use testkit::small_disk::SmallDisk;

    /// More than a block, so that each put reaches a new one.
    const VALUE_BYTES: usize = 5 << 10;
    const PUTS: u64 = 400;
    /// `member/progress` is synced once a second, and the journal has its own timer.
    const OTHER_FLUSHES_PER_SECOND: u64 = 2;

    /// Starts a single member that syncs, on a new file system.
    async fn start(file_system: &str) -> (Cluster, SmallDisk) {
        let mut cluster = Cluster::plan(&format!("flushes-{file_system}"), 1, &[]);
        let member = &mut cluster.members[0];
        member.arguments.retain(|flag| flag != "--unsafe-no-fsync");

        let disk = SmallDisk::format(&member.data, file_system);
        member.flags(&["--data-dir", &member.data.join("data").to_string_lossy()]);
        disk.attach_to(member);

        cluster.start_all();
        cluster.leader().await;
        (cluster, disk)
    }

    fn value(number: u64) -> Vec<u8> {
        vec![1 + (number % 255) as u8; VALUE_BYTES]
    }

    async fn put_all(client: &Client, numbers: Range<u64>) {
        for number in numbers {
            let put = put_request(format!("{number:04}"), value(number));
            client.put(put).await.expect("a put");
        }
    }

    #[tokio::test]
    async fn a_put_of_more_than_a_block_takes_one_flush() {
        for file_system in ["ext4", "xfs"] {
            let (cluster, disk) = start(file_system).await;
            let before = disk.flushes();
            let began = Instant::now();
            put_all(&cluster.client(), 0..PUTS).await;

            let flushes = disk.flushes() - before;
            let others = OTHER_FLUSHES_PER_SECOND * began.elapsed().as_secs();
            assert!((PUTS..=PUTS * 6 / 5 + others).contains(&flushes), "{flushes} flushes on {file_system}");
        }
    }

    /// On a file system that copies on write, the zeros would use up the reservation. In a hole, there is none.
    #[test]
    fn only_blocks_that_are_reserved_and_overwritten_in_place_are_filled() {
        for (file_system, expected) in
            [("ext4", Allocation::Fillable), ("xfs", Allocation::Fillable), ("btrfs", Allocation::Other)]
        {
            let directory = testkit::Scratch::new("fillable");
            let mounted = SmallDisk::format(&directory, file_system);
            let disk = OsDisk::new(mounted.root()).unwrap();
            let allocate =
                |disk: &OsDisk, name, bytes| disk.open(name, OpenMode::Create).unwrap().allocate(bytes).unwrap();

            assert_eq!(allocate(&disk, "fits", 1 << 20), expected, "{file_system}");
            assert_eq!(allocate(&disk.clone().without_sync(), "unsynced", 1 << 20), Allocation::Other, "{file_system}");
            assert_eq!(allocate(&disk, "too-large", 1 << 30), Allocation::Other, "{file_system}");
        }
    }

    fn append(writer: &mut SegmentWriter, number: u64) -> std::io::Result<()> {
        writer.append(&[(1, &[&value(number)])])?;
        writer.sync()
    }

    /// Writes one frame to a new segment, copies the file as a backup would, and fills the disk. XFS shares the blocks of
    /// a copy.
    fn copied_and_full(mounted: &SmallDisk, allocated: u64) -> (OsDisk, SegmentWriter) {
        let disk = OsDisk::new(mounted.root()).unwrap();
        let header = SegmentHeader { kind: LogKind::WAL, sequence: 0, chain_seed: 0 };
        let mut writer = SegmentWriter::create(&disk, "segment", header).unwrap();
        writer.allocate(allocated);
        append(&mut writer, 0).unwrap();

        std::fs::copy(mounted.root().join("segment"), mounted.root().join("copy")).unwrap();
        mounted.fill();
        (disk, writer)
    }

    fn expect_frames(disk: &OsDisk, count: u64) {
        let mut reader = SegmentReader::open(disk, "segment", SegmentPosition::Last).unwrap();
        let bodies = std::iter::from_fn(|| reader.next().unwrap().map(|frame| frame.body.to_vec()));
        assert!(bodies.eq((0..count).map(value)));
    }

    #[test]
    fn a_log_keeps_its_reserved_space_on_a_full_disk_also_after_a_copy() {
        for file_system in ["ext4", "xfs"] {
            let directory = testkit::Scratch::new("copied-log");
            let mounted = SmallDisk::format(&directory, file_system);
            let (disk, mut writer) = copied_and_full(&mounted, 8 << 20);

            if let Err(error) = append(&mut writer, 1) {
                assert!(disk::is_full(&error), "{error}");
                // Other writers take any space that has become free before the next attempt.
                let mut other = std::fs::File::create(mounted.root().join("other")).unwrap();
                while std::io::Write::write_all(&mut other, &[0; 4096]).is_ok() {}
                append(&mut writer, 1).expect(file_system);
            }
            (2..PUTS).for_each(|number| append(&mut writer, number).expect(file_system));

            expect_frames(&disk, PUTS);
            assert_eq!(writer.file().len().unwrap(), 8 << 20, "a shorter file would look cut");
        }
    }

    #[test]
    fn a_copied_segment_without_reserved_space_waits_for_free_space() {
        let directory = testkit::Scratch::new("copied-segment");
        let mounted = SmallDisk::format(&directory, "xfs");
        let (disk, mut writer) = copied_and_full(&mounted, 0);

        for _ in 0..2 {
            let error = append(&mut writer, 1).unwrap_err();
            assert!(disk::is_full(&error), "{error}");
        }
        mounted.free();
        append(&mut writer, 1).unwrap();
        expect_frames(&disk, 2);
    }

    #[tokio::test]
    async fn writes_before_and_after_crashes_survive_between_the_zeros() {
        let (mut cluster, _disk) = start("ext4").await;
        let client = cluster.client();

        // The runs end at different distances from the end of the zeros.
        for numbers in [0..1, 1..50, 50..103, 103..300] {
            put_all(&client, numbers.clone()).await;
            cluster.members[0].crash();
            cluster.members[0].start();
            cluster.leader().await;

            let all = RangeRequest { key: "0".into(), range_end: "1".into(), ..RangeRequest::default() };
            let found = testkit::until("the keys are read", async || client.range(all.clone()).await.ok()).await;
            assert!(found.kvs.iter().map(|pair| pair.value.to_vec()).eq((0..numbers.end).map(value)), "{numbers:?}");
        }
    }
}
